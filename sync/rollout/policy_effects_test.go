package rollout_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// policyNode is about to make a change of one kind, which replaces or adds etcd, a scheduler and a virtual address. The Pod web
// stays as it is.
type policyNode struct {
	*usedCluster
	member *member
	kind   state.ChangeKind
	next   state.Revision
}

func newPolicyRevision(version string) state.Revision {
	return revision("c"+version, "etcd=etcd:3.6."+version, "kube-scheduler=s:"+version, "vip=vip:"+version, "web=web:1")
}

func newPolicyNode(t *testing.T, kind state.ChangeKind) *policyNode {
	n := &policyNode{member: &member{}, kind: kind, next: newPolicyRevision("2")}
	n.usedCluster = &usedCluster{machine: newMachine(t), isEndpointDown: func() bool { return false }, onHealthCheck: func() {}}
	n.useEtcd(n.member.hooks())
	n.connect()
	first := newPolicyRevision("1")
	if kind == state.KindBootstrap {
		n.write("other.yaml", pod("other", "other:1")) // Without any Pod, there would be nothing to roll back to.
		return n
	}
	n.mustApply(first, lifecycle.Confirmed)
	switch kind {
	case state.KindRollback:
		n.next.Source = state.SourceOperator
	case state.KindFix:
		n.interruptAt(withPods(first, "extra=extra:1"), "extra:1")
	case state.KindRevert:
		n.interruptAt(n.next, "vip:2")
		n.next = first
	case state.KindDriftRepair:
		for _, m := range first.Manifests[:3] {
			n.write(m.File, string(manifestOf(t, m.File, pod(m.Name, m.Name+":edited")).Bytes(1)))
		}
		n.next = first
	}
	*n.member = member{}
	return n
}

func (n *policyNode) start() (outcome lifecycle.Outcome) {
	var err error
	if n.kind == state.KindRestart {
		pods := []string{"kube-system/etcd", "kube-system/kube-scheduler", "kube-system/vip"}
		outcome, err = n.Restart(n.t.Context(), rollout.Restart{Pods: pods, Windows: n.next.Windows}, n.options())
	} else {
		outcome, err = n.Apply(n.t.Context(), n.next)
	}
	n.t.Log(outcome, err)
	return outcome
}

// isUnderWay reports whether the change has passed its preflight checks, and is not being rolled back.
func (n *policyNode) isUnderWay() bool {
	change := n.Store.State().InProgress
	return change != nil && change.Kind == n.kind && !change.IsRollingBack()
}

func TestPolicy_SelectsTheSafeguards(t *testing.T) {
	for name, test := range map[string]struct {
		// observe reports whether the sentence holds, which it must for exactly these kinds.
		kinds   string
		observe func(*policyNode) bool
	}{
		"it waits while another node has the slot": {"Update Restart", func(n *policyNode) bool {
			n.among().answer = notNow
			return n.start() == lifecycle.Held
		}},
		"it waits for a window": {"Update Restart", func(n *policyNode) bool {
			n.next = opensIn(n.t, 5, n.next)
			return n.start() == lifecycle.Held
		}},
		"it saves the data of etcd": {"Update Rollback Fix Revert", func(n *policyNode) bool {
			return n.start() == lifecycle.Confirmed && !n.member.saved.IsZero()
		}},
		"it waits while the snapshot fails": {"Update Rollback", func(n *policyNode) bool {
			n.member.noRoom = errors.New("no space left on device")
			return n.start() == lifecycle.Held
		}},
		"it succeeds beside a Pod that was unhealthy before": {"Update Rollback Fix Restart", func(n *policyNode) bool {
			n.reportUnhealthy("web.yaml")
			n.judge = unhealthyWith("web:1")
			return n.start() == lifecycle.Confirmed
		}},
		"it fails if it leaves no leader": {"Update Fix Restart", func(n *policyNode) bool {
			n.ReadLease = func(context.Context, render.Manifest) (health.Lease, error) {
				if n.isUnderWay() {
					return health.Lease{Name: managerLease}, nil
				}
				return heldLease("old", time.Now().Add(-time.Hour), true), nil
			}
			n.rebuild()
			return n.start() != lifecycle.Confirmed
		}},
		"it depends on the endpoint": {"Update", func(n *policyNode) bool {
			n.endpointRequests = 0
			return n.start() == lifecycle.Confirmed && n.endpointRequests > 0
		}},
		"it keeps its member once etcd objects": {"Update Rollback Fix DriftRepair Restart", func(n *policyNode) bool {
			n.Cluster.Etcd.CheckRestart = func(context.Context, *corev1.Pod, *corev1.Pod) ([]guard.Objection, error) {
				if n.isUnderWay() {
					return []guard.Objection{{Rule: guard.EtcdHealth, Reason: "member cp-2 is still a learner"}}, nil
				}
				return nil, nil
			}
			return n.start() != lifecycle.Confirmed
		}},
		"it keeps a Pod of which only the image changes": {"Update Rollback Fix", func(n *policyNode) bool {
			n.updates()
			return n.start() == lifecycle.Confirmed && n.read("vip.yaml").Stamp.UID != ""
		}},
		"it is rolled back if it fails": {"Update Bootstrap Rollback Fix", func(n *policyNode) bool {
			n.judge = func(context.Context, health.DesiredState) error {
				if n.isUnderWay() {
					return &health.UnhealthyError{Reason: "nothing starts"}
				}
				return nil
			}
			return n.start() == lifecycle.RolledBack
		}},
		"it stays half done if an image is lost": {"DriftRepair Restart", func(n *policyNode) bool {
			images := addImageNode(n.machine)
			images.contactRegistry = registryDown
			n.onHealthCheck = func() {
				images.collect("vip:1")
				images.collect("vip:2")
			}
			return n.start() == lifecycle.Held
		}},
	} {
		for _, kind := range state.ChangeKinds {
			runInBubble(t, name+"/"+string(kind), func(t *testing.T) {
				want := slices.Contains(strings.Fields(test.kinds), string(kind))
				if got := test.observe(newPolicyNode(t, kind)); got != want {
					t.Errorf("that is %t, want %t", got, want)
				}
			})
		}
	}
}

func TestBootstrap_ProtectsAMemberThatHasStartedMeanwhile(t *testing.T) {
	run := func(name string, test func(*testing.T, *policyNode)) {
		runInBubble(t, name, func(t *testing.T) {
			n := newPolicyNode(t, state.KindBootstrap)
			n.interruptAt(n.next, "etcd:3.6.2")
			n.write("etcd.yaml", string(manifestOf(t, "etcd.yaml", pod("etcd", "etcd:edited")).Bytes(1)))
			test(t, n)
		})
	}
	run("its data is saved and its Pod is kept", func(t *testing.T, n *policyNode) {
		n.updates()
		n.wantResume(lifecycle.Confirmed)
		if stamp := n.read("etcd.yaml").Stamp; n.member.saved.IsZero() || stamp.UID == "" {
			t.Errorf("the snapshot is from %v, and the stamp is %+v", n.member.saved, stamp)
		}
	})
	run("it is not replaced while etcd objects", func(t *testing.T, n *policyNode) {
		n.member.objection = &guard.Objection{Rule: guard.EtcdHealth, Reason: "member cp-2 is still a learner"}
		outcome, err := n.Resume(t.Context())
		if wantErrorText(t, err, "still a learner"); outcome != lifecycle.RolledBack {
			t.Errorf("the outcome is %s, want a rollback", outcome)
		}
	})
}

func TestFix_IsNotRehearsed(t *testing.T) {
	testWithRehearsals(t, func(t *testing.T, m rehearsingMachine) {
		m.degrade(checkedWeb(t, "c2", ""))
		m.mustApply(checkedWeb(t, "c3", fakes.BehaviorFalseAlarm), lifecycle.Confirmed)
	})
}

func TestRestart_ReplacesAPodWhoseImageWasEditedMeanwhile(t *testing.T) {
	m, _ := newUpdating(t)
	edit := func() { m.write("web.yaml", string(manifestOf(t, "web.yaml", pod("web", "web:edited")).Bytes(1))) }
	_ = m.restartPods(rollout.Restart{OnStart: edit}, lifecycle.Confirmed)
	if uid := m.read("web.yaml").Stamp.UID; uid != "" {
		t.Errorf("the Pod %s was kept, so its containers may not have restarted", uid)
	}
}

func TestRollout_UndoesAManualUpgradeLikeAnOperatorsRollback(t *testing.T) {
	upgrade := func(m *machine, confirmed state.Revision, file string) {
		m.write(file, strings.Replace(string(confirmed.Manifests.Of(file).Data), "v1.36.3", "v1.36.4", 1))
		m.ForceRepair = true
	}
	runUsedCluster(t, "a webhook cannot prevent it", func(t *testing.T, c *usedCluster) {
		confirmed := newUsedRevision(t, "c1", nil)
		upgrade(c.machine, confirmed, "kube-apiserver.yaml")
		c.onHealthCheck = func() { c.webhookErr = errors.New("failed calling webhook") }
		c.mustApply(confirmed, lifecycle.Confirmed)
	})
	runUsedCluster(t, "no later failure counts against the stored revision", func(t *testing.T, c *usedCluster) {
		upgrade(c.machine, newUsedRevision(t, "c1", nil), "kube-apiserver.yaml")
		if outcome, err := c.Heal(t.Context()); outcome != lifecycle.Confirmed || c.Store.State().LastUpdate != nil {
			t.Errorf("RepairDrift() = %s, %v, with the update %+v", outcome, err, c.Store.State().LastUpdate)
		}
	})
	t.Run("it is not rehearsed beside an adopted Pod either", func(t *testing.T) {
		testWithRehearsals(t, func(t *testing.T, m rehearsingMachine) {
			owned := revisionOfText(t, "c2", "kube-scheduler", controlPlanePod("kube-scheduler", "v1.36.3", ""))
			m.write("kube-scheduler.yaml", string(owned.Manifests[0].Data)) // A revision is rehearsed only once.
			m.mustApply(owned, lifecycle.Confirmed)
			m.write("other.yaml", pod("other", "other:1"))
			m.mustApply(fromOperator(withPods(owned, "other=other:1")), lifecycle.Unchanged)
			upgrade(m.machine, owned, "kube-scheduler.yaml")
			m.mustApply(owned, lifecycle.Confirmed)
			m.requireRehearsals(0)
		})
	})
}
