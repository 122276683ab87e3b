package simulator

import (
	"maps"
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// This file holds within what time things have to happen that nobody should wait for.

// hastens sees that a good commit does not wait until a node is back from a bad one, which may take long. Each is tried once meanwhile, and a disk may refuse that.
func (w *world) hastens() {
	const soon = 80 * time.Second // two polls of Git, and the images of each Pod
	commit, next, pushed := w.newest, w.content, time.Now()
	if next.bad() {
		return
	}
	var check func(nodes ...*simNode)
	check = func(nodes ...*simNode) {
		for _, n := range nodes {
			n.mutex.Lock()
			p, fit := n.process, !n.alone && !n.cut && !n.full && n.slow == 0 && !n.off && len(n.copies) == 0 && n.held.IsZero() && time.Now().After(n.flaky) && n.refused.Before(pushed)
			fit = fit && n.heldUntil.Before(pushed) && !n.wasKeyUnusable
			n.mutex.Unlock()
			fit = fit && (next["dns"] == "" || !n.isHis("dns")) // else somebody's own Pod is in the way of the fix
			if p == nil || !fit || n.kubelet.RegistryDownUntil().After(pushed) || w.git.AcceptableHead() != commit || !w.git.IsHealthySince(pushed) || w.ctx.Err() != nil {
				continue
			}
			if remaining := time.Until(p.startedAt.Add(soon)); remaining > 0 { // A restarted agent has to find the fix again.
				time.AfterFunc(remaining+aside, func() { check(n) })
				continue
			}
			holds, failing := state.ReadHolds(n.state(), ""), p.failing()
			if failing == nil || holds.Node != nil || len(holds.Pods) > 0 || failing.Change.Problem() != "" || !failing.Change.Rollback.Time.Before(pushed) || failing.Change.From.Commit == "" {
				continue
			}
			triedElsewhere := slices.ContainsFunc(w.nodes, func(other *simNode) bool {
				stored, err := other.stores()
				return err == nil && other != n && other.hasTried(stored, next)
			})
			if triedElsewhere || n.hasTried(failing.State, next) || n.getsTheSame(failing.Change.To.Commit, next) || n.getsTheSame(failing.Change.From.Commit, next) {
				continue
			}
			if n.mustWaitForPeers(next, pushed) {
				continue
			}
			returns := func(pod string) bool { // to what the fix says
				runs, _ := n.kubelet.RunningManifest(pod + ".yaml")
				want := next.on(n.name)[pod]
				return want == versionOf(runs) || want+w.names(failing.Change.From.Commit).on(n.name)[pod] == ""
			}
			if slices.ContainsFunc(pods, func(pod string) bool { return !returns(pod) }) {
				w.fault("hastens: node %s is still on its way back from %s, %s after a fix was pushed", n.name, failing.Change.To.ShortCommit(), soon)
			}
		}
	}
	time.AfterFunc(soon+aside, func() { check(w.nodes...) })
}

// hasTried reports whether the node has rolled back what some content makes of it, or is doing so. No other node aborts a rollback for that.
func (n *simNode) hasTried(stored state.State, next content) bool {
	if change := stored.InProgress; change != nil && change.IsRollingBack() && n.getsTheSame(change.To.Commit, next) {
		return true
	}
	return slices.ContainsFunc(slices.Concat(stored.Rejected, []state.Rejection(stored.Deferred)), func(r state.Rejection) bool { return n.getsTheSame(r.Commit, next) })
}

func (n *simNode) getsTheSame(commit string, next content) bool {
	return maps.Equal(n.world.names(commit).on(n.name), next.on(n.name))
}

// mended sees that an edit is put right where nothing is in the way of that.
func (n *simNode) mended(pod, version string) {
	holds := state.ReadHolds(n.state(), "")
	stored, err := n.stores()
	n.mutex.Lock()
	defer n.mutex.Unlock()
	fit := n.process != nil && n.held.IsZero() && !n.off && !n.full && n.slow == 0 && n.failIn == 0 && n.crashIn == 0 && !(n.isKeyUnusable && pod == withFiles)
	for copied := range n.copies {
		fit = fit && copied == n.world.letsPod()
	}
	if err != nil || !fit || holds.Node != nil || len(holds.Pods) > 0 || stored.InProgress != nil || stored.Confirmed == nil || n.kubelet.BrokenUntil().After(time.Now().Add(-15*time.Minute)) {
		return
	}
	if last := len(stored.Records) - 1; last >= 0 && time.Since(stored.Records[last].Ended) < 3*time.Minute {
		return
	}
	if runs, _ := n.kubelet.RunningManifest(pod + ".yaml"); versionOf(runs) == version && n.world.names(stored.Confirmed.Commit).on(n.name)[pod] != "" {
		n.world.fault("mended: on node %s somebody has edited %s two minutes ago, and it is left so", n.name, pod)
	}
}

// soaks sees that a commit has run on the canary for as long as it is to, whatever the groups between make of it.
func (n *simNode) soaks(inProgress state.Transaction) {
	if n.world.begin.groups != canaryFirst || len(n.world.nodes) == 1 {
		return
	}
	canary := n.world.nodes[1]
	stored, err := canary.stores()
	if n == canary || n.isFix(inProgress) || err != nil {
		return
	}
	canary.mutex.Lock()
	gone := canary.gone || time.Since(canary.missed) < time.Minute // it may have been registered anew since this node has asked
	canary.mutex.Unlock()
	if theirs := stored.InProgress; theirs != nil && theirs.From.Digest != theirs.To.Digest && theirs.To.Commit == inProgress.To.Commit && !theirs.Started.Before(canary.unlockedAt()) && !gone {
		n.world.fault("order: node %s begins commit %s, which %s has begun and does not run yet", n.name, inProgress.To.ShortCommit(), canary.name)
	}
	if n.isReturning(inProgress) {
		return
	}
	for _, r := range stored.Records {
		if r.Commit == inProgress.To.Commit && r.Outcome == lifecycle.Confirmed && inProgress.Started.Sub(r.Ended) < 10*time.Minute-time.Second && !gone {
			n.world.fault("soaks: node %s begins commit %s, which has run on %s for %s", n.name, inProgress.To.ShortCommit(), canary.name, inProgress.Started.Sub(r.Ended))
		}
	}
}

// isReturning reports whether a change leads to the revision from which the node has reached its current one. It reads the
// history, so that it does not depend on the facts by which the agent decides.
func (n *simNode) isReturning(change state.Transaction) bool {
	stored, err := n.stores()
	if err != nil || stored.Confirmed == nil {
		return false
	}
	for _, r := range slices.Backward(stored.Records) {
		isReached := r.Outcome == lifecycle.Confirmed || r.Outcome == lifecycle.Adopted
		if isReached && r.Digest == stored.Confirmed.Digest && r.From != r.Digest {
			return r.From == change.To.Digest
		}
	}
	return false
}
