package rollout_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

func TestRollout_WaitsForAKubeletThatIsStarting(t *testing.T) {
	initializing := &health.StartingError{Err: health.ErrKubeletInitializing}
	setKubelet := func(m *machine, err error) { m.answers = func(context.Context) error { return err } }
	for name, test := range map[string]func(*machine, state.Revision){
		"with the advice of the refusal": func(m *machine, next state.Revision) {
			setKubelet(m, health.ErrKubeletInitializing)
			_, advice, _ := strings.Cut(m.apply(next, lifecycle.Refused).Error(), "\n")
			setKubelet(m, initializing)
			err := m.apply(next, lifecycle.Held)
			wait, _ := errors.AsType[*rollout.PreflightError](err)
			if wait.Check != lifecycle.CheckMaintenance || wait.RetryAt.IsZero() || !strings.HasSuffix(wait.Reason, advice) {
				m.t.Errorf("got %+v, want a wait with a retry and the advice %q", wait.Wait, advice)
			}
			setKubelet(m, nil)
			m.mustApply(next, lifecycle.Confirmed)
		},
		"before it listens": func(m *machine, next state.Revision) {
			setKubelet(m, &health.StartingError{Err: errors.New("connection refused")})
			m.mustApply(next, lifecycle.Held, "connection refused")
		},
		"until the printed override": func(m *machine, next state.Revision) {
			next.Overrides = parsePrintedOverride(m.t, m.apply(next, lifecycle.Held))
			m.mustApply(next, lifecycle.Confirmed)
		},
		"for five minutes, even if it keeps restarting": func(m *machine, next state.Revision) {
			m.mustApply(next, lifecycle.Held)
			time.Sleep(5*time.Minute - time.Second)
			m.mustApply(next, lifecycle.Held)
			time.Sleep(time.Second)
			m.mustApply(next, lifecycle.Refused)
			m.mustApply(revision("c3", "etcd=etcd:3"), lifecycle.Held)
		},
		"for five minutes, even if a restart waits too": func(m *machine, next state.Revision) {
			m.mustApply(next, lifecycle.Held)
			time.Sleep(5 * time.Minute)
			if outcome, err := m.Rollout.Restart(m.t.Context(), rollout.Restart{}, rollout.Standalone()); outcome != lifecycle.Held {
				m.t.Errorf("Restart() = %s, %v; want a wait", outcome, err)
			}
			m.mustApply(next, lifecycle.Refused)
		},
		"again after it was ready": func(m *machine, next state.Revision) {
			m.mustApply(next, lifecycle.Held)
			setKubelet(m, nil)
			m.mustApply(revision("c3", "etcd=etcd:3"), lifecycle.Confirmed)
			time.Sleep(time.Hour)
			setKubelet(m, initializing)
			m.mustApply(next, lifecycle.Held)
		},
		"but not with another node name": func(m *machine, next state.Revision) {
			setKubelet(m, &health.StartingError{Err: health.ErrNodeNameMismatch})
			m.mustApply(next, lifecycle.Failed)
		},
		"but not in an operator's rollback": func(m *machine, next state.Revision) {
			next.Source = state.SourceOperator
			m.mustApply(next, lifecycle.Refused, "--override")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachine(t)
				m.mustApply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed)
				setKubelet(m, initializing)
				next := revision("c2", "etcd=etcd:2")
				next.ContentID = "3f2a9c1d0b7e"
				test(m, next)
			})
		})
	}
}
