package rollout_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

func (m *machine) lastRecord() state.Record {
	records := m.Store.State().Records
	return records[len(records)-1]
}

// degrade leaves the node with an unfinished change whose rollback has failed too.
func (m *machine) degrade(bad state.Revision) {
	m.t.Helper()
	judge := m.judge
	m.judge = func(context.Context, health.DesiredState) error {
		return &health.UnhealthyError{Reason: "nothing starts"}
	}
	m.apply(bad, lifecycle.Degraded) //nolint:errcheck // The outcome is checked.
	m.judge = judge
}

func TestPolicy_DependsOnKindOfChange(t *testing.T) {
	first := revision("c1", "etcd=etcd:3.6.1", "kube-scheduler=s:1")
	second := revision("c2", "etcd=etcd:3.6.2", "kube-scheduler=s:1")
	tests := map[state.ChangeKind]struct {
		prepare func(m *machine) (next state.Revision)
		want    []string
	}{
		state.KindBootstrap: {
			prepare: func(*machine) state.Revision { return first },
		},
		state.KindUpdate: {
			prepare: func(*machine) state.Revision { return second },
			want:    []string{"slot", "snapshot", "baseline"},
		},
		state.KindDriftRepair: {
			prepare: func(m *machine) state.Revision {
				m.write("etcd.yaml", pod("etcd", "etcd:latest"))
				return first
			},
		},
		state.KindRollback: {
			prepare: func(m *machine) state.Revision {
				m.apply(second, lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.
				previous := first
				previous.Source = state.SourceOperator
				return previous
			},
			want: []string{"snapshot", "baseline"},
		},
		state.KindFix: {
			prepare: func(m *machine) state.Revision {
				m.degrade(revision("bad", "etcd=etcd:3.6.1", "kube-scheduler=s:bad"))
				return second
			},
			want: []string{"snapshot", "baseline"},
		},
		state.KindRestart: {
			prepare: func(*machine) state.Revision { return state.Revision{Source: state.SourceConfirmed} },
			want:    []string{"slot", "baseline"},
		},
		state.KindRevert: {
			prepare: func(m *machine) state.Revision {
				ctx, interrupt := context.WithCancel(m.t.Context())
				m.judge = func(ctx context.Context, _ health.DesiredState) error {
					interrupt()
					return context.Cause(ctx)
				}
				m.Apply(ctx, second) //nolint:errcheck // It is interrupted.
				m.judge = func(context.Context, health.DesiredState) error { return nil }
				return first
			},
			want: []string{"snapshot", "baseline"},
		},
	}
	for _, kind := range state.ChangeKinds {
		t.Run(string(kind), func(t *testing.T) {
			m := newMachine(t)
			if kind != state.KindBootstrap {
				m.apply(first, lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.
			}
			next := tests[kind].prepare(m)

			var steps []string
			addStep := func(step string) {
				if !slices.Contains(steps, step) {
					steps = append(steps, step)
				}
			}
			m.useEtcd((&member{}).hooks())
			m.Etcd.Snapshot = func(context.Context, render.Manifest) error {
				addStep("snapshot")
				return nil
			}
			m.AcquireSlot = func(context.Context, state.Revision, bool) error {
				addStep("slot")
				return nil
			}
			m.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) {
				addStep("baseline")
				return nil, nil
			}
			m.judge = func(context.Context, health.DesiredState) error {
				if got := m.Store.State().InProgress; got.Kind != kind || got.Source != next.Source {
					t.Errorf("the transaction has kind %q and source %q, want %q and %q", got.Kind, got.Source, kind, next.Source)
				}
				return nil
			}
			if kind == state.KindRestart {
				m.restartPods(rollout.Restart{}, lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.
			} else {
				m.apply(next, lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.
			}

			if !slices.Equal(steps, tests[kind].want) {
				t.Errorf("steps = %q, want %q", steps, tests[kind].want)
			}
			if got := m.lastRecord().Kind; got != kind {
				t.Errorf("the record has kind %q, want %q", got, kind)
			}
		})
	}
}

func TestRollout_RejectsRevisionWithoutSource(t *testing.T) {
	m := newMachine(t)
	next := revision("c1", "web=web:1")
	next.Source = ""
	has(t, m.apply(next, lifecycle.Failed), "invalid source")
	_, err := m.Preview(t.Context(), next, false)
	has(t, err, "invalid source")
}

func TestRollout_RecordsEtcdMinorUpgradeAsUpdate(t *testing.T) {
	for name, source := range map[string]state.Source{"from Git": state.SourceGit, "from an operator": state.SourceOperator} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			old := revision("c1", "etcd="+etcd36, "web=web:1")
			m.apply(old, lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.
			next := revision("c2", "etcd="+etcd37, "web=web:1")
			next.Source = source
			m.apply(next, lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.

			if got := m.lastRecord(); got.Outcome != lifecycle.Confirmed || got.From != old.Digest || got.Kind.IsRestore() {
				t.Errorf("record = %+v, want a confirmed change from %s", got, old.Short())
			}
			stored := m.Store.State()
			if stored.Confirmed.Digest != next.Digest {
				t.Errorf("the confirmed revision is %s, want %s", stored.Confirmed.Short(), next.Short())
			}
			if got := stored.PreviousDigest(); got != old.Digest {
				t.Errorf("the default rollback target is %.12q, want %.12q", got, old.Digest)
			}
		})
	}
}

func TestRollout_KeepsRollbackTargetOfUnfinishedEtcdUpgrade(t *testing.T) {
	m := newMachine(t)
	old := revision("c1", "etcd="+etcd36, "web=web:1")
	m.apply(old, lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.
	m.judge = unhealthyWith("web:1")
	m.apply(revision("c2", "etcd="+etcd37, "web=web:1"), lifecycle.Degraded) //nolint:errcheck // The outcome is checked.
	m.stop()
	m.start()
	if got := m.Store.State().PreviousDigest(); got != old.Digest {
		t.Errorf("the default rollback target is %.12q, want %.12q", got, old.Digest)
	}
}

func TestDriftRepair_FollowsManualUpgradeDuringPreflight(t *testing.T) {
	const confirmed, upgraded = "r/kube-scheduler:v1.36.3", "r/kube-scheduler:v1.36.4"
	for name, test := range map[string]struct{ before, during string }{
		"a new upgrade is kept":                 {before: confirmed, during: upgraded},
		"a Pod whose upgrade is undone is kept": {before: upgraded, during: confirmed},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.apply(revision("c1", "kube-scheduler="+confirmed, "web=web:1"), lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.
			m.write("kube-scheduler.yaml", pod("kube-scheduler", test.before))
			m.write("web.yaml", pod("web", "web:edited"))
			m.Images = func(context.Context, render.Manifests) error {
				return os.WriteFile(filepath.Join(m.dir, "kube-scheduler.yaml"), []byte(pod("kube-scheduler", test.during)), 0o600)
			}
			if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Confirmed {
				t.Fatalf("drift repair: %s, %v", outcome, err)
			}
			if got, want := m.files(), "kube-scheduler.yaml="+test.during+" web.yaml=web:1"; got != want {
				t.Errorf("manifests = %q, want %q", got, want)
			}
		})
	}
}
