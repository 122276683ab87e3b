package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/images"
	kubeletclient "github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/standin"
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

func TestRollout_WaitsForARuntimeThatStopsDuringAPull(t *testing.T) {
	stopped := fmt.Errorf("%w at unix:///run/cri.sock", images.ErrRuntimeUnreachable)
	setPull := func(m *machine, err error) { m.Images = func(context.Context, render.Manifests) error { return err } }
	for name, test := range map[string]func(*machine, state.Revision){
		"until it is back": func(m *machine, next state.Revision) {
			m.mustApply(next, lifecycle.Held, stopped.Error())
			setPull(m, nil)
			m.mustApply(next, lifecycle.Held) // The pull backs off.
			time.Sleep(10 * time.Second)
			m.mustApply(next, lifecycle.Confirmed)
		},
		"for five minutes, even if it responds between the pulls": func(m *machine, next state.Revision) {
			m.mustApply(next, lifecycle.Held)
			time.Sleep(5*time.Minute - time.Second)
			m.mustApply(next, lifecycle.Held)
			time.Sleep(time.Second)
			m.mustApply(next, lifecycle.Refused, stopped.Error())
		},
		"but not for a missing image": func(m *machine, next state.Revision) {
			setPull(m, &images.UnavailableError{Image: "etcd:2", Reason: "not found"})
			m.mustApply(next, lifecycle.Refused)
		},
		"but not in an operator's rollback": func(m *machine, next state.Revision) {
			next.Source = state.SourceOperator
			m.mustApply(next, lifecycle.Refused)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachine(t)
				m.mustApply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed)
				setPull(m, stopped)
				test(m, revision("c2", "etcd=etcd:2"))
			})
		})
	}
}

func TestRollout_WaitsForAKubeletThatStopsDuringThePreflight(t *testing.T) {
	unreachable := &kubeletclient.UnavailableError{Err: errors.New("connection refused")}
	for name, test := range map[string]struct {
		checkErr, kubeletErr error
		want                 lifecycle.Outcome
	}{
		"the kubelet has stopped":     {unreachable, &health.StartingError{Err: unreachable}, lifecycle.Held},
		"the kubelet responds":        {unreachable, nil, lifecycle.Failed},
		"the check has another error": {errors.New("invalid selector"), &health.StartingError{Err: unreachable}, lifecycle.Failed},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.NormalPods = func(context.Context, standin.Rule, bool) (standin.Observation, error) {
				m.answers = func(context.Context) error { return test.kubeletErr }
				return standin.Observation{}, test.checkErr
			}
			m.rebuild()
			m.mustApply(withDNS(t, "c1", "dns:1", ""), lifecycle.Confirmed)
			m.mustApply(withDNS(t, "c2", "dns:1", standsIn), test.want)
		})
	}
}
