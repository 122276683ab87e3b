package rollout_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/nodeselect/window"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

func (m *machine) restartPods(restart rollout.Restart, want lifecycle.Outcome) error {
	m.t.Helper()
	outcome, err := m.Restart(m.t.Context(), restart, m.options())
	if outcome != want {
		m.t.Fatalf("outcome %s, want %s (%v)", outcome, want, err)
	}
	return err
}

// restartMachine is a node with three confirmed Pods that records which ones are replaced.
type restartMachine struct {
	*machine
	confirmed state.Revision
	replaced  []string
}

func newRestartMachine(t *testing.T) *restartMachine {
	m := &restartMachine{machine: newMachine(t), confirmed: revision("c1", "etcd=etcd:3.6.1", "kube-apiserver=a:1", "web=w:1")}
	m.apply(m.confirmed, lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.
	m.recordReplacements()
	return m
}

func (m *restartMachine) recordReplacements() {
	m.Ending = func(_ context.Context, old render.Manifest, write func() error) (bool, error) {
		m.replaced = append(m.replaced, old.Name)
		return false, write()
	}
}

func (m *restartMachine) wantReplaced(want ...string) {
	m.t.Helper()
	if !slices.Equal(m.replaced, want) {
		m.t.Errorf("replaced Pods = %q, want %q", m.replaced, want)
	}
	m.replaced = nil
}

func TestRestart_ReplacesOnlyTheSelectedPods(t *testing.T) {
	m := newRestartMachine(t)
	before := m.read("web.yaml")
	m.restartPods(rollout.Restart{Pods: []string{"kube-system/web"}}, lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.
	m.wantReplaced("web")
	if after := m.read("web.yaml"); after.Digest != before.Digest || after.Stamp.Attempt <= before.Stamp.Attempt {
		t.Errorf("the stamp changed from %+v to %+v, want only a higher attempt", before.Stamp, after.Stamp)
	}

	m.restartPods(rollout.Restart{}, lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.
	m.wantReplaced("etcd", "kube-apiserver", "web")
	if record := m.lastRecord(); record.Outcome != lifecycle.Restarted || m.Store.State().Confirmed.Commit != "c1" {
		t.Errorf("the last record is %+v, want a restart of commit c1", record)
	}

	if err := m.restartPods(rollout.Restart{Pods: []string{"kube-system/other"}}, lifecycle.Failed); !errors.Is(err, rollout.ErrNothingToRestart) {
		t.Errorf("error = %v, want ErrNothingToRestart", err)
	}
}

func TestRestart_ResumesWithTheRemainingPods(t *testing.T) {
	m := newRestartMachine(t)
	ctx, crash := context.WithCancel(t.Context())
	m.judge = func(ctx context.Context, _ health.DesiredState) error {
		if len(m.replaced) == 2 {
			crash()
		}
		return context.Cause(ctx)
	}
	if outcome, _ := m.Restart(ctx, rollout.Restart{}, m.options()); outcome != lifecycle.Interrupted {
		t.Fatalf("outcome %s, want Interrupted", outcome)
	}
	m.wantReplaced("etcd", "kube-apiserver")

	m.stop()
	m.start()
	m.recordReplacements()
	if outcome, err := m.Resume(t.Context()); outcome != lifecycle.Confirmed {
		t.Fatalf("outcome %s (%v), want Confirmed", outcome, err)
	}
	m.wantReplaced("web")
}

func TestRestart_ResumesOnlyWithinAnHour(t *testing.T) {
	for name, tt := range map[string]struct {
		trigger state.TriggerKind
		// The restart stops at the API server, because that fails, or because the agent stops.
		fails       bool
		delay       time.Duration
		wantExpired bool
	}{
		"the agent returns in time":      {trigger: state.TriggerRestart, delay: 50 * time.Minute},
		"the agent returns days later":   {trigger: state.TriggerRestart, delay: 72 * time.Hour, wantExpired: true},
		"the Pod recovers in time":       {trigger: state.TriggerRestart, fails: true, delay: 10 * time.Minute},
		"the Pod recovers days later":    {trigger: state.TriggerRestart, fails: true, delay: 72 * time.Hour, wantExpired: true},
		"the restart loads certificates": {trigger: state.TriggerCertificates, delay: 72 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newRestartMachine(t)
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				m.judge = func(ctx context.Context, _ health.DesiredState) error {
					if len(m.replaced) == 2 {
						stop()
					}
					return context.Cause(ctx)
				}
				if tt.fails {
					m.judge = unhealthyWith("a:1")
				}
				m.Restart(ctx, rollout.Restart{Trigger: state.Trigger{Kind: tt.trigger}}, m.options()) //nolint:errcheck // The replaced Pods are checked.
				m.wantReplaced("etcd", "kube-apiserver")
				time.Sleep(tt.delay)
				m.judge = unhealthyWith("")
				if outcome, err := m.Resume(t.Context()); outcome != lifecycle.Confirmed {
					t.Fatalf("outcome %s (%v), want Confirmed", outcome, err)
				}
				expired := state.ReadExpiredRestart(m.state)
				if (expired != nil) != tt.wantExpired || (tt.wantExpired && !slices.Equal(expired.Pods, []string{"kube-system/web"})) {
					t.Errorf("the expired restart is %+v, want one for Pod web: %t", expired, tt.wantExpired)
				}
				if expired != nil && strings.Contains(expired.Cause, "unhealthy") != tt.fails {
					t.Errorf("the cause is %q, want an unhealthy node: %t", expired.Cause, tt.fails)
				}
				if tt.wantExpired {
					m.wantReplaced()
				} else {
					m.wantReplaced("web")
				}
			})
		})
	}
}

func TestRestart_ReportsAfterAnHourWhatHasHappened(t *testing.T) {
	for name, hasRestarted := range map[string]bool{"no Pod has restarted": false, "all Pods have restarted": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newRestartMachine(t)
				ctx, stop := context.WithCancel(t.Context())
				m.Ending = func(_ context.Context, _ render.Manifest, write func() error) (bool, error) {
					stop()
					if !hasRestarted {
						return false, ctx.Err()
					}
					return false, write()
				}
				m.judge = func(ctx context.Context, _ health.DesiredState) error { return context.Cause(ctx) }
				restart := rollout.Restart{Pods: []string{"kube-system/web"}, Trigger: state.Trigger{Kind: state.TriggerRestart}}
				if outcome, err := m.Restart(ctx, restart, m.options()); outcome != lifecycle.Interrupted {
					t.Fatalf("outcome %s (%v), want Interrupted", outcome, err)
				}
				time.Sleep(time.Hour)
				m.recordReplacements()
				if _, err := m.Resume(t.Context()); err != nil {
					t.Fatal(err)
				}
				m.wantReplaced()
				record, expired := m.lastRecord(), state.ReadExpiredRestart(m.state)
				if (record.Outcome == lifecycle.Restarted) != hasRestarted || (expired == nil) != hasRestarted {
					t.Errorf("the history has %s, and the expired restart is %+v", record.Outcome, expired)
				}
			})
		})
	}
}

func TestRestart_FailureDegradesWithoutBlocking(t *testing.T) {
	m := newRestartMachine(t)
	m.judge = unhealthyWith("a:1")
	m.restartPods(rollout.Restart{}, lifecycle.Degraded) //nolint:errcheck // The outcome is checked.
	m.wantReplaced("etcd", "kube-apiserver")
	if stored := m.Store.State(); len(stored.Rejected)+len(stored.Deferred) > 0 {
		t.Errorf("the restart has blocked %v and deferred %v", stored.Rejected, stored.Deferred)
	}
	if outcome, _ := m.Resume(t.Context()); outcome != lifecycle.Degraded {
		t.Fatalf("outcome %s, want Degraded", outcome)
	}
	m.wantReplaced()

	t.Run("restarting another Pod does not hide the failure", func(*testing.T) {
		m.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) {
			return map[string]string{"kube-apiserver.yaml": "does not start"}, nil
		}
		m.restartPods(rollout.Restart{Pods: []string{"kube-system/etcd"}}, lifecycle.Degraded) //nolint:errcheck // The outcome is checked.
		m.replaced = nil
	})
	t.Run("a repeated restart needs no new slot", func(*testing.T) {
		m.judge = unhealthyWith("")
		m.AcquireSlot = func(context.Context, state.Revision, bool) error { return errors.New("all API servers are down") }
		m.restartPods(rollout.Restart{Pods: []string{"kube-system/kube-apiserver"}}, lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.
		if !slices.Contains(m.replaced, "kube-apiserver") {
			t.Errorf("replaced Pods = %q, want the API server among them", m.replaced)
		}
	})
}

func TestRestart_IsReplacedByAFix(t *testing.T) {
	m := newRestartMachine(t)
	m.judge = unhealthyWith("a:1")
	m.restartPods(rollout.Restart{}, lifecycle.Degraded)                                             //nolint:errcheck // The outcome is checked.
	m.apply(revision("c2", "etcd=etcd:3.6.1", "kube-apiserver=a:2", "web=w:1"), lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.
}

func TestRestart_IgnoresPodsThatWereAlreadyUnhealthy(t *testing.T) {
	m := newRestartMachine(t)
	m.judge = unhealthyWith("w:1")
	m.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) {
		return map[string]string{"web.yaml": "does not start"}, nil
	}
	m.restartPods(rollout.Restart{Pods: []string{"kube-system/kube-apiserver"}}, lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.
	m.restartPods(rollout.Restart{Pods: []string{"kube-system/web"}}, lifecycle.Degraded)             //nolint:errcheck // The outcome is checked.
}

func TestRestart_Waits(t *testing.T) {
	hold := func(m *restartMachine, holds state.Holds) {
		if err := state.UpdateHolds(m.state, func(h *state.Holds) { *h = holds }); err != nil {
			m.t.Fatal(err)
		}
	}
	for name, test := range map[string]struct {
		prepare func(*restartMachine, *rollout.Restart)
		want    string
	}{
		"for a node that is held at its revision": {func(m *restartMachine, _ *rollout.Restart) {
			hold(m, state.Holds{Node: &state.Hold{Revision: m.confirmed.Digest}})
		}, "this node is held"},
		"for a held Pod": {func(m *restartMachine, _ *rollout.Restart) {
			hold(m, state.Holds{Pods: map[string]state.Hold{"kube-system/web": {}}})
		}, "perch release --pod kube-system/web"},
		"for drift": {func(m *restartMachine, _ *rollout.Restart) { m.write("web.yaml", pod("web", "w:edited")) }, "manual edits"},
		"for etcd": {func(m *restartMachine, _ *rollout.Restart) {
			m.useEtcd((&member{mute: errors.New("member n2 is down")}).hooks())
		}, "member n2 is down"},
		"for an image": {func(m *restartMachine, _ *rollout.Restart) {
			m.Images = func(context.Context, render.Manifests) error { return errors.New("the registry is down") }
		}, "the registry is down"},
		"for a maintenance window": {func(m *restartMachine, restart *rollout.Restart) {
			var closed window.Window
			err := yaml.Unmarshal([]byte(`{schedule: "0 0 1 7 *", duration: 1h}`), &closed)
			if err == nil {
				restart.Windows, err = window.New(closed)
			}
			if err != nil {
				m.t.Fatal(err)
			}
		}, "maintenance window"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newRestartMachine(t)
				restart := rollout.Restart{OnStart: func() { t.Error("the restart has started") }}
				test.prepare(m, &restart)
				err := m.restartPods(restart, lifecycle.Held)
				if !strings.HasPrefix(err.Error(), "the restart is waiting") || !strings.Contains(err.Error(), test.want) {
					t.Errorf("error = %v, want a wait for %q", err, test.want)
				}
				m.wantReplaced()
			})
		})
	}
}

func TestRestart_RenewsTheRequestIfEtcdStopsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRestartMachine(t)
		etcd := &member{}
		m.useEtcd(etcd.hooks())
		restart := rollout.Restart{
			Trigger: state.Trigger{Kind: state.TriggerRestart, Operator: "ada"},
			OnStart: func() {
				etcd.objection = &guard.Objection{Rule: guard.EtcdHealth, Reason: "member n2 is down"}
				if err := state.RemoveRestartRequest(m.state, *state.ReadRestartRequest(m.state)); err != nil {
					t.Error(err)
				}
			},
		}
		restart.RequestedAt = state.Now()
		if err := state.RequestRestart(m.state, state.RestartRequest{Since: restart.RequestedAt}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		m.restartPods(restart, lifecycle.Held) //nolint:errcheck // The outcome is checked.
		m.wantReplaced()
		request := state.ReadRestartRequest(m.state)
		if request == nil || len(request.Pods) != 3 || request.Operator != "ada" || !request.Since.Equal(restart.RequestedAt) {
			t.Errorf("the pending request is %+v, want ada's request for three Pods, with its original time", request)
		}
	})
}

func TestRestart_FailureLetsAWaitingCommitStartOnlyAlone(t *testing.T) {
	m := newRestartMachine(t)
	waiting := revision("c2", "etcd=etcd:3.6.1", "kube-apiserver=a:1", "web=w:2")
	if err := m.Store.SaveLastSync(state.LastSync{Desired: &waiting.Origin}); err != nil {
		t.Fatal(err)
	}
	m.judge = unhealthyWith("w:1")
	m.restartPods(rollout.Restart{}, lifecycle.Degraded) //nolint:errcheck // The outcome is checked.
	wantErrorText(t, m.apply(waiting, lifecycle.Degraded), "already waiting")
	m.IsAlone = func() bool { return true }
	m.apply(waiting, lifecycle.Confirmed)
}
