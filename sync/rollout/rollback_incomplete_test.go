package rollout_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestRollback_TellsLaterDamageFromAFailedWrite(t *testing.T) {
	const restored = "was restored, but the node is still unhealthy"
	for name, test := range map[string]struct {
		// damage is called when all manifests have been restored.
		damage func(*machine)
		want   string
	}{
		"a Pod that the commit had removed is edited": {
			func(m *machine) { m.write("old.yaml", pod("old", "edited")) }, restored,
		},
		"a Pod that the commit had changed is deleted": {
			func(m *machine) { requireNoError(m.t, os.Remove(filepath.Join(m.dir, "web.yaml"))) }, restored,
		},
		"the stamp of a Pod that the commit had not changed is edited": {func(m *machine) {
			db := m.read("db.yaml")
			m.write(db.File, strings.ReplaceAll(string(db.Data), db.Stamp.Digest, m.read("web.yaml").Stamp.Digest))
		}, restored},
		"the manifest directory becomes unreadable": {func(m *machine) {
			requireNoError(m.t, os.RemoveAll(m.dir))
			requireNoError(m.t, os.WriteFile(m.dir, nil, 0o600))
		}, "so the failed version may still run"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.mustApply(revision("c1", "db=db:1", "old=old:1", "web=web:1"), lifecycle.Confirmed)
			m.judge = func(_ context.Context, want health.DesiredState) error {
				if !want.IsComplete {
					return nil
				}
				if want.Running.Of("old.yaml") != nil {
					test.damage(m)
				}
				return &health.UnhealthyError{Reason: "nothing starts"}
			}
			m.mustApply(revision("c2", "db=db:1", "web=web:2"), lifecycle.Degraded, test.want)
		})
	}
}

func TestRollback_NamesAFileThatAReplacedChangeHasLeft(t *testing.T) {
	m := newMachine(t)
	m.mustApply(revision("c1", "web=web:1"), lifecycle.Confirmed)
	m.interruptAt(revision("c2", "web=web:2"), "web:2")
	m.Ending = func(context.Context, render.Manifest, func() error) (bool, error) { return false, os.ErrPermission }
	m.mustApply(revision("c3", "web=web:3"), lifecycle.Degraded, "web.yaml, so the failed version still runs")
	m.wantFiles("web.yaml=web:2")
}

func TestRollback_BlocksNoCommitIfARestoredPodFailsWhileAnImageIsMissing(t *testing.T) {
	m := newMachine(t)
	runtime := addImageNode(m)
	m.mustApply(revision("c1", "db=db:1", "web=web:1"), lifecycle.Confirmed)
	m.judge = unhealthyWith("web:bad")
	m.onceInPlace("web:bad", func() {
		runtime.contactRegistry = registryDown
		runtime.collect("db:1")
	})
	bad := revision("c2", "db=db:2", "web=web:bad")
	m.mustApply(bad, lifecycle.Degraded, "its images are available")
	m.judge = unhealthyWith("web:1")
	m.wantResume(lifecycle.Degraded)
	runtime.contactRegistry = func(context.Context) error { return nil }
	m.judge = unhealthyWith("")
	m.wantResume(lifecycle.RolledBack)
	m.wantFate(bad, fateBackoff)
}
