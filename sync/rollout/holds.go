package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// This file has the checks that depend on people and other nodes: holds, upgrades by hand, maintenance windows, etcd and rollout slots.

// holds makes a revision wait for a hold. A held node begins only the revision that it is held at. A held Pod stops every change that touches it.
func (r *Rollout) holds(_ context.Context, p *plan) error {
	holds := r.History.Holds()
	confirmed := r.History.State().Confirmed
	leaves := p.kind == state.KindDriftRepair && confirmed != nil && confirmed.Digest == p.next.Digest // a held node keeps its edits by hand
	if hold := holds.Node; hold != nil && (hold.File != "" || hold.Revision != p.next.Digest || leaves) {
		return waits(ForHold, fmt.Sprintf("revision %s waits: this node is %s; %s", p.next.Short(), hold, howToRelease(*hold)))
	}
	if held := holds.Among(podsOf(p.changes)); len(held) > 0 {
		which, release := heldPods(holds, held)
		return waits(ForPodHold, fmt.Sprintf("revision %s waits as a whole, since it changes Pod %s; %s", p.next.Short(), which, release))
	}
	return nil
}

// editedWhileHeld returns the Pods that were held before a change began, are not part of it, and have been edited by hand since.
func (r *Rollout) editedWhileHeld(scan manifestdir.Scan, in installation) (edited render.Manifests) {
	holds := r.History.Holds()
	for _, m := range in.set {
		hold, held := holds.Pods[m.String()]
		if held && hold.Since.Before(in.Started) && has(in.from, m) && has(in.target(), m) && !has(scan.Pods(), m) {
			edited = append(edited, m)
		}
	}
	return edited
}

// heldPods says which Pods are held, by whom and why, and what ends that.
func heldPods(holds state.Holds, held []string) (which, release string) {
	var whiches, releases []string
	for _, pod := range held {
		whiches = append(whiches, fmt.Sprintf("%s, which is %s", pod, holds.Pods[pod]))
		releases = append(releases, fmt.Sprintf("`perch release --pod %s`", pod))
	}
	lets := " lets it go on"
	if len(held) > 1 {
		lets = " let it go on"
	}
	return strings.Join(whiches, ", and Pod "), strings.Join(releases, " and ") + lets
}

func howToRelease(hold state.Hold) string {
	if hold.File != "" {
		return "remove that file to let it go on"
	}
	return "`perch release` lets it go on"
}

// podsOf are the Pods that changes touch, as they are and as they will be.
func podsOf(changes []manifestdir.Change) []string {
	var pods []string
	for _, change := range changes {
		if change.Old != nil {
			pods = append(pods, change.Old.String())
		}
		pods = append(pods, change.Pod())
	}
	return pods
}

// versions makes a revision wait that would undo an upgrade by hand.
func (r *Rollout) versions(_ context.Context, p *plan) error {
	undone := p.undoes()
	if len(undone) == 0 {
		return nil
	}
	return waits(ForVersion, fmt.Sprintf("revision %s of commit %s waits, since it would undo what somebody has changed on this node, as `kubeadm upgrade` does: %s; %s",
		p.next.Short(), p.next.ShortCommit(), list(undone), HowToGoOn))
}

// window makes a revision wait for a maintenance window, unless it repairs the node.
func (r *Rollout) window(_ context.Context, p *plan) error {
	if _, open := p.next.Windows.Open(time.Now()); open || !p.policy().needsWindow {
		return nil
	}
	opens := p.next.Windows.Next(time.Now())
	return &No{Waits: state.Waits{For: ForWindow, Until: opens.UTC(), Reason: fmt.Sprintf("revision %s of commit %s waits for a maintenance window, which opens at %s",
		p.next.Short(), p.next.ShortCommit(), opens.Format("2006-01-02 15:04 MST"))}}
}

// quorum makes a change of etcd wait while the cluster needs this node's member. That holds even on an unhealthy node: two members down are worse than
// one. Only a rollback skips it, since its member is usually down already.
func (r *Rollout) quorum(ctx context.Context, p *plan) error {
	for _, member := range r.members(p) {
		objections, err := r.askEtcd(ctx, member)
		if err == nil {
			err = p.check(objections...)
		}
		if err != nil {
			return etcdWaits(fmt.Sprintf("revision %s waits, since it changes Pod %s, and goes on by itself once etcd can spare it: %v", p.next.Short(), member.Old, err))
		}
	}
	return nil
}

func etcdWaits(why string) error {
	return &No{Waits: state.Waits{For: ForEtcd, Again: time.Now().Add(askEtcdAgain), Reason: why}}
}

// askEtcdAgain is when etcd is asked again that could not spare its member: an election is over in seconds, and the next poll may be tomorrow.
const askEtcdAgain = 30 * time.Second

// slot makes a change wait for a rollout slot. A change of etcd without a slot waits for the member's time slice instead.
func (r *Rollout) slot(ctx context.Context, p *plan) error {
	if !r.needsSlot(p) {
		if r.staggerBegin(ctx, p) { // a member that went first shows by now, which saves a snapshot
			return r.quorum(ctx, p)
		}
		return nil
	}
	return r.refused(ctx, p, func() error { return p.Acquire(ctx, p.next, slices.ContainsFunc(p.changes, touchesEtcd)) })
}

// blockedElsewhere refuses a repair that another node has blocked. For other changes the slot check does that.
func (r *Rollout) blockedElsewhere(ctx context.Context, p *plan) error {
	if p.Against == nil || p.replaces == nil || r.isAsked(p) {
		return nil
	}
	return r.refused(ctx, p, func() error { return p.Against(ctx, p.next) })
}

// needsSlot reports whether a change needs a rollout slot. A repair does not, nor does an operator's rollback.
func (r *Rollout) needsSlot(p *plan) bool {
	return p.Acquire != nil && p.policy().needsSlot && !r.isAsked(p)
}

// isAsked reports whether an operator holds the node at the revision.
func (r *Rollout) isAsked(p *plan) bool {
	hold := r.History.Holds().Node
	return hold != nil && hold.Revision == p.next.Digest
}

// DependsOnOtherNodes reports whether a revision waits for a rollout slot, for etcd or for a peer.
func DependsOnOtherNodes(w state.Waits) bool {
	return w.For == ForSlot || w.For == ForEtcd || w.For == ForPeers
}

// refused asks other nodes, unless they have refused the same commit a short time ago.
func (r *Rollout) refused(ctx context.Context, p *plan, ask func() error) error {
	if r.refusal.commit == p.next.Commit && time.Now().Before(r.refusal.again) {
		return r.refusal.no
	}
	err := ask()
	if err == nil || errors.As(err, new(*No)) || ctx.Err() != nil {
		return err
	}
	r.refusal = refusal{commit: p.next.Commit, no: refuses(ForSlot, err), again: time.Now().Add(askNodesAgain)}
	return r.refusal.no
}

// refusal caches that the fleet has refused a commit. All nodes are refused it until somebody pushes a fix, and must not ask at each poll.
type refusal struct {
	commit string
	no     error
	again  time.Time
}

const askNodesAgain = 5 * time.Minute

// staggerBegin is stagger for a revision that is about to be begun.
func (r *Rollout) staggerBegin(ctx context.Context, p *plan) bool {
	members := r.members(p)
	return len(members) > 0 && r.stagger(ctx, *members[0].Old)
}

// stagger waits for the member's time slice, so that no two members of etcd change at the same moment. Slots alone do not ensure that: an operator's
// rollback, a heal, and a node without a cluster need none. It reports whether it has waited.
func (r *Rollout) stagger(ctx context.Context, member render.Manifest) bool {
	wait := r.Etcd.Stagger(ctx, member)
	if wait == 0 {
		return false
	}
	r.progress(fmt.Sprintf("waiting for %s, so that no two members of etcd are changed at the same moment", wait.Round(time.Second)))
	r.sleep(ctx, wait)
	return true
}

// snapshots saves the data of the members that a change touches. A heal takes none, since the edit has happened already. A repair goes on if the
// snapshot fails.
func (r *Rollout) snapshots(ctx context.Context, p *plan) error {
	if p.policy().snapshot == snapshotNever {
		return nil
	}
	for _, member := range r.members(p) {
		err := r.takeSnapshot(ctx, *member.Old)
		switch {
		case err == nil:
		case p.policy().snapshot == snapshotBestEffort && ctx.Err() == nil:
			r.log(p.next.Origin).WithError(err).Warn("going on without a snapshot: this node is unhealthy")
		default:
			return etcdWaits(fmt.Sprintf("revision %s waits, since it changes Pod %s, of whose data there is no snapshot: %v", p.next.Short(), member.Old, err))
		}
	}
	return nil
}

// quorumByNow checks the quorum again after all waits: a snapshot may have outlasted the time slice.
func (r *Rollout) quorumByNow(ctx context.Context, p *plan) error {
	if !r.needsSlot(p) {
		r.staggerBegin(ctx, p)
	}
	return r.quorum(ctx, p)
}
