package simulator

import (
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/state"
)

// This file holds what each write to staticPodPath has to hold.

// carries is called before an agent changes the manifest of a Pod. What a change has broken is put back whatever else is so.
func (n *simNode) carries(p *process, pod string, stalled time.Duration) {
	inProgress := p.state().InProgress
	if inProgress != nil {
		n.manifests.Add(1)
	}
	n.kubelet.TakeLatePulls() // whatever was put there by hand
	n.pods = n.kubelet.CountStaticPods()
	n.wasWorking = n.kubelet.CheckHealth(pod+".yaml") == nil
	n.leavesHeld(inProgress, pod)
	if pod == "etcd" && inProgress != nil && n.world.lost(n.name) { // whoever has taken its slot may ask at this very moment
		n.mutex.Lock()
		n.ended = time.Now()
		n.mutex.Unlock()
	}
	if inProgress == nil || inProgress.IsRollingBack() || p.failing() != nil { // the last says so where the disk could not be told
		return
	}
	if hold, held := state.ReadHolds(n.state(), "").Pods["kube-system/"+pod]; held && hold.Since.Before(inProgress.Started) {
		n.world.fault("held: node %s changes Pod %s, which is held", n.name, pod)
	}
	if inProgress.From.Digest == inProgress.To.Digest || n.isInterruption(*inProgress, pod) {
		return
	}
	if pod == "etcd" && len(inProgress.ReplacedDigests) == 0 { // what mends a node waits for no copy
		n.snapshots(*inProgress)
	}
	if pod == "etcd" && n.world.hasSlots() && !inProgress.FromStore && len(inProgress.ReplacedDigests) == 0 && n.changesEtcd(*inProgress) {
		n.oneMember(inProgress.Started)
	}
	n.waits(*inProgress, pod)
	p.checkWriteWasRehearsed(*inProgress, pod)
	if !inProgress.FromStore && stalled < 10*time.Second { // else the kubelet has started the Pod before the second write of its manifest, which was to save that wait
		n.leaves(*inProgress, pod)
	}
}

// spares sees that etcd can do without a member as it is taken down. What happens to another one at that very moment nobody can know: whom somebody ends by hand
// answers for another second.
func (n *simNode) spares(p *process) {
	inProgress := p.state().InProgress
	if slices.ContainsFunc(n.world.nodes, (*simNode).justEnded) {
		return
	}
	if inProgress == nil {
		return
	}
	// A rollback does not wait in a cluster that can never spare a member.
	isExempt := (inProgress.IsRollingBack() || p.failing() != nil) && n.world.etcd.CountVoters() < 3
	if !isExempt && n.world.etcd.IsNeededForQuorum(n.index) {
		n.world.fault("quorum: node %s takes down a member of etcd that a quorum rests on", n.name)
	}
}

func (n *simNode) justEnded() bool {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	return time.Since(n.ended) < 2*time.Second
}

// snapshots sees that there is a copy of etcd's data from just before a change, if the member ran then.
func (n *simNode) snapshots(inProgress state.Transaction) {
	soon := inProgress.Started.Add(-5 * time.Minute)
	n.mutex.Lock()
	full := n.refused.After(inProgress.Started) // since then, which keeps no change from its end
	starts := time.Since(n.ended) < time.Minute // it was replaced by hand, and may have been down when the copy was tried
	n.mutex.Unlock()
	if full || starts || inProgress.Started.After(time.Now()) { // the latter by a clock that was ahead
		return
	}
	if _, err := n.kubelet.RunningManifest("etcd.yaml"); err != nil || inProgress.Baseline["etcd.yaml"] != "" || n.kubelet.BrokenUntil().After(soon) {
		return
	}
	if taken := n.world.etcd.LastSnapshotTime(n.index); taken.Before(soon) {
		n.world.fault("copied: node %s changes etcd, and has kept no copy of its data", n.name)
	}
}

// oneMember sees that no other node changes its member of etcd as well, whatever its group. Operators who roll back wait for nobody, and may let others go ahead.
// Nor does a fix that replaces a change which has failed: it asks etcd alone, as does who comes to change beside it.
func (n *simNode) oneMember(started time.Time) {
	for _, other := range n.world.nodes {
		stored, err := other.stores()
		theirs := stored.InProgress
		if other == n || err != nil || theirs == nil || theirs.FromStore || len(theirs.ReplacedDigests) > 0 || theirs.From.Digest == theirs.To.Digest || !theirs.Started.After(other.unlockedAt()) || !started.After(n.unlockedAt()) {
			continue
		}
		if runs, _ := other.kubelet.RunningManifest("etcd.yaml"); runs.Pod != nil && runs.Stamp.Attempt > theirs.Attempt && other.changesEtcd(*theirs) {
			n.world.fault("members: node %s changes its member of etcd, and so does %s", n.name, other.name)
		}
	}
}

// changesEtcd reports whether a commit does. Else the change only undoes an edit of that manifest, which asks etcd alone.
func (n *simNode) changesEtcd(change state.Transaction) bool {
	return n.world.names(change.From.Commit).on(n.name)["etcd"] != n.world.names(change.To.Commit).on(n.name)["etcd"]
}

// waits sees that a change goes no further while a Pod is unhealthy that it has brought. A fix that cannot be rolled back goes on to a Pod that is down anyway.
func (n *simNode) waits(inProgress state.Transaction, next string) {
	if runs, _ := n.kubelet.RunningManifest(next + ".yaml"); runs.Pod != nil && n.kubelet.CheckHealth(next+".yaml") != nil && len(inProgress.ReplacedDigests) > 0 && inProgress.From.Digest == render.Manifests(nil).Digest() {
		return
	}
	brings := n.world.names(inProgress.To.Commit).on(n.name)
	for _, pod := range pods {
		runs, _ := n.kubelet.RunningManifest(pod + ".yaml")
		if pod != next && runs.Pod != nil && runs.Stamp.Attempt > inProgress.Attempt && versionOf(runs) == brings[pod] && strings.HasSuffix(brings[pod], ":bad") {
			n.world.fault("waits: node %s changes %s, while %s is unhealthy, which it has just changed", n.name, next, pod)
		}
	}
}

// leaves sees that a Pod which is healthy, and that a new revision does not change, is not restarted for it.
func (n *simNode) leaves(inProgress state.Transaction, pod string) {
	runs, err := n.kubelet.RunningManifest(pod + ".yaml")
	// An early addition is always written again, because the kubelet may have rejected it; see manifestdir.Change.
	isEarlyAddition := runs.Stamp.Digest != "" && runs.Stamp.Attempt == 0
	hasOutdatedStamp := runs.Stamp.Digest != "" && runs.Stamp.Digest != runs.Digest // No health check could verify such an edit.
	if next := n.world.names(inProgress.To.Commit).on(n.name)[pod]; err == nil && next != "" && versionOf(runs) == next && !isEarlyAddition && !hasOutdatedStamp {
		n.world.fault("restarts: node %s restarts %s, which runs and does not change", n.name, pod)
	}
}

// carried is called once an agent has changed something in the folder, as the kubelet sees it then.
func (n *simNode) carried(p *process) {
	if mistakes := n.kubelet.Violations(); len(mistakes) > 0 {
		n.world.fault("valid: on node %s the kubelet met %s", n.name, mistakes[0])
	}
	n.checkImagesOfWrite(p)
	sudden := time.Since(time.Unix(n.lessened.Load(), 0)) < n.drags("manifests/")+time.Second // somebody has spoiled the other Pod within this very write
	if n.kubelet.CountStaticPods() == 0 && n.pods > 0 && len(n.copies) == 0 && !sudden {      // a copy is a Pod, too
		n.world.fault("empty: node %s has left its kubelet without a Pod", n.name)
	}
	n.strangers()
	n.keepsFiles()
}

// leavesHeld sees that on a degraded node nobody writes over what somebody mends there by hand, who has held the node or the Pod for it.
func (n *simNode) leavesHeld(inProgress *state.Transaction, pod string) {
	if inProgress == nil || inProgress.Problem() == "" {
		return
	}
	holds := state.ReadHolds(n.state(), "")
	hold, held := holds.Pods["kube-system/"+pod]
	if holds.Node != nil && !n.isRequestedRollbackOfEtcd(*inProgress, *holds.Node, pod) {
		hold, held = *holds.Node, true
	}
	if held && time.Since(hold.Since) > 5*time.Second {
		n.world.fault("held: node %s is degraded, and writes over Pod %s, which is held since %s", n.name, pod, hold.Since)
	}
}

// isRequestedRollbackOfEtcd reports whether a write is the postponed stop of an unedited member, in a rollback to the held revision.
func (n *simNode) isRequestedRollbackOfEtcd(change state.Transaction, hold state.Hold, pod string) bool {
	running, _ := n.kubelet.RunningManifest("etcd.yaml")
	return pod == "etcd" && change.IsRollingBack() && hold.Revision == change.From.Digest && running.Stamp.Digest == running.Digest
}
