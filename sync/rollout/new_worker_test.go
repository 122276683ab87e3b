package rollout_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func TestNewWorker_GetsAFixDespiteItsKubelet(t *testing.T) {
	install := func(t *testing.T, prepare func(*machine)) (m *machine, restarted string) {
		m = newMachine(t)
		restarted = filepath.Join(t.TempDir(), "restarted")
		m.UsesSlots = true
		m.RestartKubeletCommand = []string{"touch", restarted}
		prepare(m)
		m.rebuild()
		_, _ = m.Apply(t.Context(), revision("c1", "proxy=v1"))
		m.answers = func(context.Context) error { return health.ErrKubeletInitializing }
		return m, restarted
	}
	t.Run("the kubelet is restarted after the write", func(t *testing.T) {
		m, restarted := install(t, func(*machine) {})
		_ = m.apply(revision("c2", "proxy=v2"), lifecycle.Confirmed)
		if _, err := os.Stat(restarted); err != nil {
			t.Error(err)
		}
	})
	t.Run("the pause of the fleet file applies", func(t *testing.T) {
		m, _ := install(t, func(*machine) {})
		next := revision("c2", "proxy=v2")
		next.Place.Group.Pause = true
		_ = m.apply(next, lifecycle.Held)
	})
	for name, prepare := range map[string]func(*machine){
		"a node that has adopted its Pods is not new": func(m *machine) { m.write("proxy.yaml", pod("proxy", "proxy:0")) },
		"a node without slots is not new":             func(m *machine) { m.UsesSlots = false },
		"a node with reset state is not new": func(m *machine) {
			if _, err := m.Store.Reset(); err != nil {
				m.t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, _ := install(t, prepare)
			_ = m.apply(revision("c2", "proxy=v2"), lifecycle.Refused)
		})
	}
}

func TestPause_AppliesWithoutSlots(t *testing.T) {
	paused := nodeselect.Group{Name: "stores", Pause: true}
	for name, place := range map[string]nodeselect.Place{"own group": {Group: paused}, "earlier group": {Before: []nodeselect.Group{paused}}} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			pause := func(version string) state.Revision {
				next := revision("c"+version, "web=v"+version)
				next.Place = place
				return next
			}
			m.judge = unhealthyWith("v0")
			_ = m.apply(pause("0"), lifecycle.Degraded) // A first installation is exempt, and so is its fix.
			_ = m.apply(pause("1"), lifecycle.Confirmed)
			if err := m.apply(pause("2"), lifecycle.Held); !strings.Contains(err.Error(), `group "stores"`) {
				t.Error(err)
			}
			_ = m.apply(revision("c3", "web=v2"), lifecycle.Confirmed)

			rollback := pause("1")
			rollback.Source = state.SourceOperator
			_ = m.apply(rollback, lifecycle.Confirmed)
			m.IsAlone = func() bool { return true }
			_ = m.apply(pause("4"), lifecycle.Confirmed)
		})
	}
}
