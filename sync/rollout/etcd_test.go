package rollout_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/stopgate"
)

// member is an etcd that notes what it is asked.
type member struct {
	asked     []string
	objection *guard.Objection
	mute      error // nobody can tell
	noRoom    error
	down      bool // it does not run, so there is nothing to keep
	saved     time.Time
	notYet    time.Duration // until it is its own time
}

func (m *machine) useEtcd(cluster *stopgate.Etcd, hooks *etcdHooks) {
	m.Cluster.Etcd = cluster
	m.Etcd = hooks
	m.rebuild()
}

func (m *member) hooks() (*stopgate.Etcd, *etcdHooks) {
	cluster := &stopgate.Etcd{
		CountVotes:     countSingleVote,
		TimeSliceDelay: func(context.Context, *corev1.Pod) time.Duration { return m.notYet },
		CheckRestart: func(_ context.Context, old, next *corev1.Pod) ([]guard.Objection, error) {
			to := "nothing"
			if next != nil {
				to = next.Spec.Containers[0].Image
			}
			m.asked = append(m.asked, "may "+old.Spec.Containers[0].Image+" become "+to)
			if m.objection != nil {
				return []guard.Objection{*m.objection}, nil
			}
			return nil, m.mute
		},
	}
	return cluster, &etcdHooks{
		Snapshot: func(_ context.Context, old render.Manifest) error {
			m.asked = append(m.asked, "snapshot of "+image(old))
			if m.noRoom == nil && !m.down {
				m.saved = time.Now()
			}
			return m.noRoom
		},
		LastSnapshotTime: func(render.Manifest) time.Time { return m.saved },
	}
}

func (m *member) said(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(m.asked, want) {
		t.Errorf("it was asked:\n%s\nwant:\n%s", strings.Join(m.asked, "\n"), strings.Join(want, "\n"))
	}
	m.asked = nil
}

// withEtcd is a node that runs etcd and a scheduler.
func withEtcd(t *testing.T) (*machine, *member) {
	t.Helper()
	m, etcd := newMachine(t), &member{}
	m.useEtcd(etcd.hooks())
	m.apply(revision("c1", "etcd=etcd:3.6.1", "kube-scheduler=s:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	etcd.said(t)                                                                          // nothing ran that could be asked
	return m, etcd
}

func TestEtcdIsAskedBeforeAndAfterTheSlotIsAcquiredAndThenKept(t *testing.T) {
	m, etcd := withEtcd(t)
	m.AcquireSlot = func(context.Context, state.Revision, bool) error {
		etcd.asked = append(etcd.asked, "slot")
		return nil
	}
	m.apply(revision("c2", "etcd=etcd:3.6.1", "kube-scheduler=s:2"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	etcd.said(t, "slot")
	m.apply(revision("c3", "etcd=etcd:3.6.2", "kube-scheduler=s:2"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	may := "may etcd:3.6.1 become etcd:3.6.2"
	etcd.said(t, may, "slot", "snapshot of etcd:3.6.1", may, may)      // the last time as its manifest is replaced
	m.apply(revision("c4", "kube-scheduler=s:2"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	may = "may etcd:3.6.2 become nothing"
	etcd.said(t, may, "slot", "snapshot of etcd:3.6.2", may, may)
}

func TestWhileEtcdCannotSpareItsMemberNothingIsChanged(t *testing.T) {
	for name, spoil := range map[string]func(*member){
		"another member is down": func(e *member) {
			e.objection = &guard.Objection{Rule: guard.EtcdHealth, Reason: "member cp-2 is not healthy"}
		},
		"nobody can tell":      func(e *member) { e.mute = errors.New("no certificate") },
		"there is no snapshot": func(e *member) { e.noRoom = errors.New("no room") },
	} {
		t.Run(name, func(t *testing.T) {
			m, etcd := withEtcd(t)
			spoil(etcd)
			next := revision("c2", "etcd=etcd:3.6.2", "kube-scheduler=s:1")
			err := m.apply(next, lifecycle.Held)
			has(t, err, "is waiting because it changes Pod kube-system/etcd", next.Short())
			if m.files() != "etcd.yaml=etcd:3.6.1 kube-scheduler.yaml=s:1" || m.Store.State().InProgress != nil {
				t.Error(m.files())
			}
			*etcd = member{}
			m.apply(next, lifecycle.Confirmed) //nolint:errcheck // the outcome tells
		})
	}
}

// A node that waited for a slot may find another etcd than before.
func TestEtcdIsAskedAgainOnceTheSlotIsThere(t *testing.T) {
	m, etcd := withEtcd(t)
	m.AcquireSlot = func(context.Context, state.Revision, bool) error {
		etcd.objection = &guard.Objection{Rule: guard.EtcdHealth, Reason: "member cp-2 has died meanwhile"}
		return nil
	}
	has(t, m.apply(revision("c2", "etcd=etcd:3.6.2", "kube-scheduler=s:1"), lifecycle.Held), "died meanwhile")
	if m.files() != "etcd.yaml=etcd:3.6.1 kube-scheduler.yaml=s:1" {
		t.Error(m.files())
	}
}

func TestAnEtcdOfTwoMembersIsChangedIfTheFleetFileSaysSo(t *testing.T) {
	m, etcd := withEtcd(t)
	etcd.objection = &guard.Objection{Rule: guard.TwoEtcdMembers, Of: "2 members", Reason: "both are a quorum"}
	next := revision("c2", "etcd=etcd:3.6.2", "kube-scheduler=s:1")
	next.ContentID = "3f2a9c1d0b7e"
	has(t, m.apply(next, lifecycle.Held), "guard: TwoEtcdMembers", `of: "2 members for content 3f2a9c1d0b7e"`)
	next.Overrides = []nodeselect.Override{{Guard: nodeselect.EtcdQuorum, Of: "2 members"}}
	m.apply(next, lifecycle.Confirmed) //nolint:errcheck // the outcome tells
}

func TestTheWayBackAsksNobody(t *testing.T) {
	m, etcd := withEtcd(t)
	m.judge = unhealthyWith("etcd:3.6.2")
	m.AcquireSlot = func(context.Context, state.Revision, bool) error { return nil }
	m.apply(revision("c2", "etcd=etcd:3.6.2", "kube-scheduler=s:1"), lifecycle.RolledBack) //nolint:errcheck // the outcome tells
	may := "may etcd:3.6.1 become etcd:3.6.2"
	etcd.said(t, may, "snapshot of etcd:3.6.1", may, may)
}

func TestWhatSomebodyChangedByHandIsPutRightOnlyIfEtcdCanBearIt(t *testing.T) {
	m, etcd := withEtcd(t)
	m.write("etcd.yaml", pod("etcd", "edited:1"))
	etcd.objection = &guard.Objection{Rule: guard.EtcdHealth, Reason: "member cp-2 is down"}
	m.apply(revision("c1", "etcd=etcd:3.6.1", "kube-scheduler=s:1"), lifecycle.Held) //nolint:errcheck // the outcome tells
	*etcd = member{}
	m.apply(revision("c1", "etcd=etcd:3.6.1", "kube-scheduler=s:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	may := "may edited:1 become etcd:3.6.1"
	etcd.said(t, may, may, may) // the last time as its manifest is replaced
}

// Other Pods may be put right first, or the power is cut: what etcd said at the beginning is old by then.
func TestAnEditIsNotUndoneAtTheCostOfQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := withEtcd(t)
		m.write("etcd.yaml", pod("etcd", "edited:1"))
		healthy := m.Cluster.Etcd.CheckRestart
		m.Cluster.Etcd.CheckRestart = func(context.Context, *corev1.Pod, *corev1.Pod) ([]guard.Objection, error) {
			if m.Store.State().InProgress == nil {
				return nil, nil
			}
			return []guard.Objection{{Rule: guard.EtcdHealth, Reason: "member cp-2 has died meanwhile"}}, nil
		}
		outcome, err := m.Heal(t.Context())
		no, waits := errors.AsType[*rollout.PreflightError](err)
		if outcome != lifecycle.Held || !waits || no.Check != lifecycle.CheckEtcd || image(m.read("etcd.yaml")) != "edited:1" || m.Store.State().InProgress != nil {
			t.Fatalf("%s with %s: %v", outcome, m.files(), err)
		}
		m.Cluster.Etcd.CheckRestart = healthy
		if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Confirmed || image(m.read("etcd.yaml")) != "etcd:3.6.1" {
			t.Errorf("%s with %s: %v", outcome, m.files(), err)
		}
	})
}

// A snapshot of some gigabytes takes minutes.
func TestEtcdIsAskedAgainAfterALateSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, etcd := withEtcd(t)
		m.Etcd.Snapshot = func(context.Context, render.Manifest) error {
			if m.Store.State().InProgress != nil {
				etcd.objection = &guard.Objection{Rule: guard.EtcdHealth, Reason: "member cp-2 has died meanwhile"}
			}
			return nil
		}
		before := m.read("etcd.yaml").Stamp
		has(t, m.apply(revision("c2", "etcd=etcd:3.6.2", "kube-scheduler=s:1"), lifecycle.RolledBack), "died meanwhile")
		if m.read("etcd.yaml").Stamp != before {
			t.Error("the member was restarted")
		}
	})
}

func TestAMemberThatComesBackMeanwhileIsKeptAsWell(t *testing.T) {
	m, etcd := withEtcd(t)
	etcd.down = true
	m.apply(revision("c2", "etcd=etcd:3.6.2", "kube-scheduler=s:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	may, snapshot := "may etcd:3.6.1 become etcd:3.6.2", "snapshot of etcd:3.6.1"
	etcd.said(t, may, snapshot, may, may, snapshot, may)
}

func TestTheCureOfANodeDoesNotWaitForASnapshot(t *testing.T) {
	m, etcd := withEtcd(t)
	m.judge = unhealthyWith("s:1")                                                                    // by now: the change below is not to blame
	m.apply(revision("c2", "etcd=etcd:3.6.1", "kube-scheduler=s:1", "other=s:1"), lifecycle.Degraded) //nolint:errcheck // the outcome tells
	etcd.asked, etcd.noRoom = nil, errors.New("no room")
	m.apply(revision("c3", "etcd=etcd:3.6.2", "kube-scheduler=s:3"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	may := "may etcd:3.6.1 become etcd:3.6.2"
	etcd.said(t, may, "snapshot of etcd:3.6.1", may, may)
}

// Between the beginning of a change and the turn of etcd's own Pod another member may die.
func TestAMemberIsNotTakenDownInTheMiddleOfAChangeEither(t *testing.T) {
	for name, c := range map[string]struct {
		back    int // how often etcd says no before the other member is back
		outcome lifecycle.Outcome
		image   string
	}{
		"it waits until the other one is back": {2, lifecycle.Confirmed, "etcd:3.6.2"},
		"it rolls back if that takes too long": {1000, lifecycle.RolledBack, "etcd:3.6.1"}, // and nothing stands against the revision
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, _ := withEtcd(t)
				asked := 0
				m.Cluster.Etcd.CheckRestart = func(context.Context, *corev1.Pod, *corev1.Pod) ([]guard.Objection, error) {
					if asked++; asked > 2 && asked <= 2+c.back {
						if m.files() != "etcd.yaml=etcd:3.6.1 kube-scheduler.yaml=s:1" || m.Store.State().InProgress == nil {
							t.Errorf("etcd is asked about %s", m.files())
						}
						return []guard.Objection{{Rule: guard.EtcdHealth, Reason: "member cp-2 is not healthy"}}, nil
					}
					return nil, nil
				}
				next := revision("c2", "etcd=etcd:3.6.2", "kube-scheduler=s:1")
				err := m.apply(next, c.outcome)
				if m.files() != "etcd.yaml="+c.image+" kube-scheduler.yaml=s:1" || len(m.Store.State().Rejected)+len(m.Store.State().Deferred) > 0 {
					t.Errorf("%s: %v", m.files(), err)
				}
			})
		})
	}
}

// Who follows the advice to remove a dead member may leave two, of which none can be spared. That was not known when the change was begun.
func TestAnOverrideCoversNoObjectionThatCameLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := withEtcd(t)
		asked := 0
		m.Cluster.Etcd.CheckRestart = func(context.Context, *corev1.Pod, *corev1.Pod) ([]guard.Objection, error) {
			if asked++; asked > 2 {
				return []guard.Objection{{Rule: guard.TwoEtcdMembers, Of: "2 members", Reason: "both are a quorum"}}, nil
			}
			return nil, nil
		}
		has(t, m.apply(revision("c2", "etcd=etcd:3.6.2", "kube-scheduler=s:1"), lifecycle.RolledBack), "was not changed", "both are a quorum")
	})
}

// All nodes are told to go back at once, or one is while another one holds a slot, and each etcd says that it can do without its member.
func TestEtcdIsAskedLastAtAMembersOwnTime(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*machine)
		next    state.Revision
		waits   bool
	}{
		"no other node is asked":         {func(*machine) {}, revision("c2", "etcd=etcd:3.6.2", "kube-scheduler=s:1"), true},
		"what somebody edited is undone": {func(m *machine) { m.AcquireSlot = gives; m.write("etcd.yaml", pod("etcd", "edited:1")) }, revision("c1", "etcd=etcd:3.6.1", "kube-scheduler=s:1"), true},
		"it holds a slot":                {func(m *machine) { m.AcquireSlot = gives }, revision("c2", "etcd=etcd:3.6.2", "kube-scheduler=s:1"), true},
		"it holds a slot, and has to wait for a member that others may wait for as well": {func(m *machine) {
			ask, asked := m.Cluster.Etcd.CheckRestart, 0
			m.AcquireSlot = gives
			m.Cluster.Etcd.CheckRestart = func(ctx context.Context, old, next *corev1.Pod) ([]guard.Objection, error) {
				if asked++; asked == 3 { // after the change was begun
					return nil, errors.New("member cp-2 is not healthy")
				}
				return ask(ctx, old, next)
			}
		}, revision("c2", "etcd=etcd:3.6.2", "kube-scheduler=s:1"), true},
		"etcd is not touched by anything": {func(*machine) {}, revision("c2", "etcd=etcd:3.6.1", "kube-scheduler=s:2"), false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, etcd := withEtcd(t)
				c.prepare(m)
				etcd.notYet = 40 * time.Second
				told, last := time.Now(), time.Duration(0)
				ask := m.Cluster.Etcd.CheckRestart
				m.Cluster.Etcd.CheckRestart = func(ctx context.Context, old, next *corev1.Pod) ([]guard.Objection, error) {
					last = time.Since(told)
					return ask(ctx, old, next)
				}
				m.apply(c.next, lifecycle.Confirmed) //nolint:errcheck // the outcome tells
				if waited := last >= etcd.notYet; waited != c.waits {
					t.Errorf("etcd was asked last after %s", last)
				}
			})
		})
	}
}

// Its rollback would take the member down again, and waits for nobody.
func TestASlotIsAboutEtcdAlsoWhereAMemberIsAdded(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "kube-scheduler=s:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	var ofEtcd []bool
	m.AcquireSlot = func(_ context.Context, _ state.Revision, etcd bool) error {
		ofEtcd = append(ofEtcd, etcd)
		return nil
	}
	m.apply(revision("c2", "etcd=etcd:3.6.1", "kube-scheduler=s:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	m.apply(revision("c3", "etcd=etcd:3.6.1", "kube-scheduler=s:2"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	m.apply(revision("c4", "kube-scheduler=s:2"), lifecycle.Confirmed)                    //nolint:errcheck // the outcome tells
	if want := []bool{true, false, true}; !slices.Equal(ofEtcd, want) {
		t.Errorf("the slots were about etcd: %v, want %v", ofEtcd, want)
	}
}

func gives(context.Context, state.Revision, bool) error { return nil }

// A node that is installed anew would serve an empty cluster beside its old one.
func TestAnEtcdDoesNotFoundAClusterOfItsOwnOnANodeOfAnotherOne(t *testing.T) {
	m, belongs := newMachine(t), true
	m.useEtcd((&member{}).hooks())
	m.Etcd.WouldBootstrapCluster = func(_ context.Context, next render.Manifest) bool { return belongs && next.Name == "etcd" }
	next := revision("c1", "etcd=etcd:3.6.1", "kube-scheduler=s:1")
	has(t, m.apply(next, lifecycle.Refused), "would bootstrap a new cluster", "--initial-cluster-state=existing", "NewEtcdCluster", "a new cluster of kube-system/etcd")
	if m.files() != "" {
		t.Error(m.files())
	}
	meant := next
	meant.Overrides = []nodeselect.Override{{Guard: nodeselect.EtcdQuorum, Of: "a new cluster of kube-system/etcd"}}
	m.apply(meant, lifecycle.Confirmed)                                                   //nolint:errcheck // the outcome tells
	m.apply(revision("c2", "etcd=etcd:3.6.2", "kube-scheduler=s:1"), lifecycle.Confirmed) //nolint:errcheck // it has data by now

	first := newMachine(t)
	first.useEtcd(m.Cluster.Etcd, m.Etcd)
	belongs = false
	first.apply(next, lifecycle.Confirmed) //nolint:errcheck // the outcome tells
}
