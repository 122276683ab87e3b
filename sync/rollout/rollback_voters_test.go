package rollout_test

import (
	"context"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// postponedNode has a commit that changes etcd and breaks the scheduler, while the third member is dead.
type postponedNode struct {
	*machine
	first, bad state.Revision
	votes      etcd.Votes
}

func runPostponed(t *testing.T, name string, test func(*testing.T, *postponedNode)) {
	t.Helper()
	runInBubble(t, name, func(t *testing.T) {
		n := &postponedNode{votes: etcd.Votes{Voters: 3, Missing: []string{"cp-3"}}}
		n.machine, _ = withEtcd(t)
		n.first = revision("c1", "etcd=etcd:3.6.1", "kube-scheduler=s:1")
		n.bad = revision("c2", "etcd=etcd:3.6.2", "kube-scheduler=s:bad")
		n.Cluster.Etcd.CountVotes = func(context.Context, *corev1.Pod, *corev1.Pod, etcd.Membership) (etcd.Votes, error) {
			return n.votes, nil
		}
		n.judge = unhealthyWith("s:bad")
		test(t, n)
	})
}

// removeDeadMember postpones the rollback, and then leaves two voters.
func (n *postponedNode) removeDeadMember() {
	n.t.Helper()
	for range 2 { // The second error comes from the stored state.
		n.mustApply(n.bad, lifecycle.Degraded, "bring the missing member back")
	}
	n.votes = etcd.Votes{Voters: 2}
}

// postponeForImage postpones the rollback of etcd for another reason than the quorum, and then removes that reason.
func (n *postponedNode) postponeForImage() {
	n.t.Helper()
	images := addImageNode(n.machine)
	images.contactRegistry = registryDown
	n.onceInPlace("s:bad", func() { images.collect("etcd:3.6.1") })
	n.mustApply(n.bad, lifecycle.Degraded, "its images are available")
	if n.Store.State().InProgress.Rollback.AwaitsQuorum {
		n.t.Error("the status would ask for a missing member instead of the image")
	}
	images.contactRegistry = registryUp
}

func (n *postponedNode) wantWait(text string) {
	n.t.Helper()
	_, err := n.Resume(n.t.Context())
	wantErrorText(n.t, err, text)
	n.wantImage("etcd.yaml", "etcd:3.6.2")
}

func (n *postponedNode) wantEnd() {
	n.t.Helper()
	n.wantResume(lifecycle.RolledBack)
	n.wantImage("etcd.yaml", "etcd:3.6.1")
}

func TestRollback_WaitsForTheReplacementOfADeadMember(t *testing.T) {
	const advice = "perch sync --alone"
	runPostponed(t, "until it votes", func(_ *testing.T, n *postponedNode) {
		n.removeDeadMember()
		n.wantWait(advice)
		n.votes = etcd.Votes{Voters: 3, Missing: []string{"cp-4"}}
		n.wantWait("member cp-4")
		n.votes.Missing = nil
		n.wantEnd()
		n.wantFate(n.bad, fateBlocked)
	})
	runPostponed(t, "after a passing failure of another Pod", func(_ *testing.T, n *postponedNode) {
		n.removeDeadMember()
		n.judge = unhealthyWith("s:1")
		n.wantWait(advice)
		n.judge = unhealthyWith("s:bad")
		n.wantWait(advice)
		n.votes.Voters = 3
		n.wantEnd()
		n.wantFate(n.bad, fateBackoff) // The node has been unhealthy without the commit too.
	})
	runPostponed(t, "after a fix that fails too", func(_ *testing.T, n *postponedNode) {
		n.removeDeadMember()
		n.mustApply(withPods(n.bad, "web=web:1"), lifecycle.Degraded, advice)
		n.wantWait(advice)
	})
	runPostponed(t, "after a wait for an image", func(_ *testing.T, n *postponedNode) {
		n.postponeForImage()
		n.votes = etcd.Votes{Voters: 2}
		n.wantWait(advice)
	})
	runPostponed(t, "if the removal comes during the wait for the time slice", func(_ *testing.T, n *postponedNode) {
		n.removeDeadMember()
		n.votes.Voters = 3
		n.Cluster.Etcd.TimeSliceDelay = func(context.Context, *corev1.Pod) time.Duration {
			n.votes.Voters = 2
			return time.Second
		}
		n.wantWait(advice)
	})
}

func TestRollback_StopsOneOfTwoMembers(t *testing.T) {
	runPostponed(t, "if that member has failed", func(_ *testing.T, n *postponedNode) {
		n.removeDeadMember()
		n.votes = etcd.Votes{}
		n.wantEnd()
	})
	runPostponed(t, "if the commit has accepted that", func(_ *testing.T, n *postponedNode) {
		n.bad.Overrides = []nodeselect.Override{{Guard: nodeselect.EtcdQuorum, Of: "2 members"}}
		n.votes = etcd.Votes{Voters: 2}
		n.postponeForImage()
		n.wantEnd()
	})
	runPostponed(t, "at an operator's request, which does not waive a missing vote", func(_ *testing.T, n *postponedNode) {
		n.mustApply(n.bad, lifecycle.Degraded)
		n.IsAlone = alwaysAlone
		n.wantWait("member cp-3")
		n.votes = etcd.Votes{Voters: 2}
		n.wantEnd()
	})
}

func TestRollback_HonorsAHoldOnlyForAPostponedStop(t *testing.T) {
	for name, hold := range map[string]func(*state.Holds){"the node": holdNode, "the Pod": holdPod("etcd")} {
		runPostponed(t, name+" is held during the first attempt", func(_ *testing.T, n *postponedNode) {
			n.votes.Missing = nil
			n.onceInPlace("s:bad", func() { n.hold(hold) })
			n.mustApply(n.bad, lifecycle.RolledBack)
		})
		runPostponed(t, name+" is held while the other Pods are restored", func(_ *testing.T, n *postponedNode) {
			n.Ending = func(_ context.Context, old render.Manifest, write func() error) (bool, error) {
				if image(old) == "s:bad" {
					n.hold(hold)
					n.votes.Missing = nil
				}
				return false, write()
			}
			n.mustApply(n.bad, lifecycle.Degraded, "perch release")
			n.wantImage("etcd.yaml", "etcd:3.6.2")
		})
		runPostponed(t, name+" is held during a later attempt", func(_ *testing.T, n *postponedNode) {
			n.mustApply(n.bad, lifecycle.Degraded)
			n.votes.Missing = nil
			n.onceInPlace("s:1", func() { n.hold(hold) })
			n.wantWait("perch release")
			n.hold(release)
			n.wantEnd()
		})
	}
	runPostponed(t, "a hold at the old revision lets it through", func(_ *testing.T, n *postponedNode) {
		n.mustApply(n.bad, lifecycle.Degraded)
		n.votes.Missing = nil
		n.hold(holdAt(n.first))
		n.wantEnd()
	})
}

func TestRevert_CountsTheVotesOfEtcd(t *testing.T) {
	runPostponed(t, "a member dies after the preflight checks", func(_ *testing.T, n *postponedNode) {
		n.interruptAt(n.bad, "s:bad")
		n.mustApply(n.first, lifecycle.Degraded, "member cp-3")
		n.wantImage("etcd.yaml", "etcd:3.6.2")
		n.votes.Missing = nil
		n.wantResume(lifecycle.Confirmed)
	})
}
