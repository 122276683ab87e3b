package simulator

import (
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// operate is what a command does besides: the agent hears of it at once.
func (n *simNode) operate(done control.CommandResult, err error) {
	if err != nil {
		n.world.say(n.name, "  refused: %v", err)
		return
	}
	n.world.say(n.name, "  %s", done.Message)
	holds := state.ReadHolds(n.state(), "")
	n.mutex.Lock()
	p := n.process
	switch {
	case holds.Node != nil || len(holds.Pods) > 0:
		n.heldUntil = time.Now().AddDate(1, 0, 0)
	case n.heldUntil.After(time.Now()):
		n.heldUntil = time.Now()
	}
	if p != nil && done.Target != nil {
		p.recheckHolds()
	}
	n.mutex.Unlock()
	n.ask()
	if p != nil && done.Target != nil && len(n.world.nodes) == 1 {
		time.AfterFunc(patience+aside, func() { n.heeds(p, *done.Target, false) })
	}
}

// patience is how long an operator waits until something happens.
const patience = 20 * time.Second

// quorumChecks is what they add to that if the node's etcd is down: each of the two has to see it down for five seconds.
const quorumChecks = 10 * time.Second

// heeds sees that a rollback is under way by now. Late says that the node has had the time for its quorum checks, which come after all else.
func (n *simNode) heeds(p *process, target state.Origin, late bool) {
	holds := state.ReadHolds(n.state(), "")
	hold := holds.Node
	stored, err := n.stores()
	n.mutex.Lock()
	same := n.process == p && !p.dead && n.held.IsZero() && !n.off && !n.full && n.slow == 0 && len(n.copies) == 0 && len(holds.Pods) == 0
	n.mutex.Unlock()
	if inProgress := stored.InProgress; inProgress != nil && inProgress.IsRollingBack() && inProgress.To.Digest == target.Digest && inProgress.Problem() == "" {
		time.AfterFunc(patience+aside, func() { n.heeds(p, target, false) }) // what is on its way back comes to its end
		return
	}
	if err != nil || !same || n.world.ctx.Err() != nil || hold == nil || hold.Revision != target.Digest || stored.IsConvergingTo(target.Digest) || stored.Phase() == lifecycle.PhaseDegraded {
		return // where somebody has worked on a degraded node by hand it is left to him
	}
	tried := func(r state.Rejection) bool { return r.Digest == target.Digest && !r.RejectedAt.Before(hold.Since) } // it was under way as he wanted it, or just given up
	if wanted := n.world.names(target.Commit); stored.InProgress != nil && len(wanted) > 0 && !wanted.controls() {
		return // the node refuses it when it is back
	}
	if refused(n) || slices.ContainsFunc(slices.Concat(stored.Rejected, []state.Rejection(stored.Deferred)), tried) {
		return
	}
	// If the images of the target are unavailable, the node reports the refusal after it has ended the change in progress.
	change := stored.InProgress
	isEnding := change != nil && (change.IsRollingBack() || change.From.Digest == change.To.Digest)
	isRefusalPending := isEnding && n.kubelet.RegistryDownUntil().After(hold.Since)
	if n.kubelet.IsBusy() || isRefusalPending {
		time.AfterFunc(patience+aside, func() { n.heeds(p, target, false) })
		return
	}
	if _, err := n.kubelet.RunningManifest("etcd.yaml"); err != nil && !late {
		time.AfterFunc(quorumChecks, func() { n.heeds(p, target, true) })
		return
	}
	n.world.fault("heeds: node %s has not begun to go back to %s within %s", n.name, target.Short(), patience)
}

// refused reports whether the node has told the operator why it does not begin his revision: a guard, somebody's file, its images, or a write that has failed.
func refused(n *simNode) bool {
	seen, err := state.ReadLastSync(n.state())
	says := func(why string) bool { return strings.Contains(seen.Error, why) }
	if err == nil && seen != nil && seen.Refusal != nil && seen.Refusal.Reason == state.ReasonSecret {
		return true
	}
	return err == nil && seen != nil && slices.ContainsFunc([]string{"LastControlPlane", "EtcdInUse", "both use host port", "conflicts with Pod", "the registry is unavailable", "input/output error"}, says)
}

// retry has an operator want what was rolled back to be tried again: all of it, or one revision.
func (n *simNode) retry(e event) {
	digest := ""
	if stored, err := n.stores(); err == nil && e.a%2 == 0 {
		if back := slices.Concat(stored.Rejected, []state.Rejection(stored.Deferred)); len(back) > 0 {
			digest = back[e.b%len(back)].Digest
		}
	}
	n.pardon(digest)
	done, err := n.steer().Retry(digest)
	n.mutex.Lock()
	if n.process != nil {
		n.process.retryImages()
	}
	n.mutex.Unlock()
	n.operate(done, err)
}

// holdByFile holds the node as somebody does who has no perch at hand, or lets it go again.
func (n *simNode) holdByFile(is bool) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	switch {
	case !is:
		n.held = time.Time{}
		os.Remove(n.holdFile()) //nolint:errcheck // it may not be there
	case n.held.IsZero():
		n.held = time.Now()
		if err := errors.Join(os.WriteFile(n.holdFile(), nil, 0o600), os.Chtimes(n.holdFile(), n.held, n.held)); err != nil { // the disk has another clock
			n.world.t.Error(err)
		}
	}
}

// rollsBack has an operator want another revision: the one before, or one that he names by its digest or its commit.
func (n *simNode) rollsBack(e event) {
	stored, err := n.stores()
	if err != nil {
		n.world.t.Error(err)
		return
	}
	to, held := "", state.ReadHolds(n.state(), "").Node
	if kept, err := state.ListRevisions(n.state()); err == nil && len(kept) > 0 && e.a%2 == 0 {
		to = kept[e.b%len(kept)].Digest
		if commit := kept[e.b%len(kept)].Commit; e.a%4 == 0 && commit != "" {
			to = commit
		}
	}
	done, err := n.steer().Rollback(to, "", nil)
	if err == nil && !isOnRecord(stored, done.Target.Digest) { // nobody can tell which Pods were found beside it, so all stay
		n.mutex.Lock()
		n.doubts(pods...)
		n.mutex.Unlock()
	}
	n.operate(done, err)
	nothing := to == "" && stored.PreviousDigest() == render.Manifests(nil).Digest() // was on the node: nobody goes back there
	if err != nil && !nothing && (strings.Contains(err.Error(), "not found on this node") || strings.Contains(err.Error(), "use a longer prefix")) {
		n.world.fault("kept: node %s refuses to go back to %q, where it was: %v", n.name, to, err)
	}
	inProgress := stored.InProgress
	if err == nil && to == "" && held == nil && stored.Confirmed != nil && done.Target.Digest == stored.Confirmed.Digest && (inProgress == nil || inProgress.From.Digest == inProgress.To.Digest) {
		n.world.fault("elsewhere: node %s goes back to %s, as an operator wants, and that is what it runs", n.name, done.Target.Short())
	}
}

// isOnRecord reports whether the node has run a revision, or begun it. One that was only staged is kept all the same.
func isOnRecord(stored state.State, digest string) bool {
	change := stored.InProgress
	return change != nil && (change.From.Digest == digest || change.To.Digest == digest) ||
		slices.ContainsFunc(stored.Records, func(r state.Record) bool { return r.Digest == digest || r.From == digest })
}
