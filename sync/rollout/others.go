package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/pause"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/history"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// This file holds what people and other nodes have to say before a revision is begun: holds, upgrades by hand, maintenance windows, etcd and rollout slots.

// holds have a revision wait. Where an operator holds the node, nothing is begun on it but the way to the revision that he holds it at; where he
// holds a Pod, no change that touches it.
func (r *Rollout) holds(_ context.Context, p *plan) error {
	holds := r.History.Holds()
	confirmed := r.History.State().Confirmed
	leaves := p.heals() && confirmed != nil && confirmed.Digest == p.next.Digest // what somebody changes by hand where he holds the node
	if hold := holds.Node; hold != nil && (hold.File != "" || hold.Revision != p.next.Digest || leaves) {
		return waits(ForHold, fmt.Sprintf("revision %s waits: this node is %s; %s", p.next.Short(), hold, howToRelease(*hold)))
	}
	if held := holds.Among(podsOf(p.changes)); len(held) > 0 {
		which, release := heldPods(holds, held)
		return waits(ForPodHold, fmt.Sprintf("revision %s waits as a whole, since it changes Pod %s; %s", p.next.Short(), which, release))
	}
	return nil
}

// editedWhileHeld returns the Pods that were held before a change began, so that it is not about them, and that somebody has changed by hand since.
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
func heldPods(holds history.Holds, held []string) (which, release string) {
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

func howToRelease(hold history.Hold) string {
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

// versions have a revision wait that would undo some which somebody has changed.
func (r *Rollout) versions(_ context.Context, p *plan) error {
	undone := p.undoes()
	if len(undone) == 0 {
		return nil
	}
	return waits(ForVersion, fmt.Sprintf("revision %s of commit %s waits, since it would undo what somebody has changed on this node, as `kubeadm upgrade` does: %s; %s",
		p.next.Short(), p.next.ShortCommit(), list(undone), HowToGoOn))
}

// window lets a revision wait for a maintenance window, but for what mends the node.
func (r *Rollout) window(_ context.Context, p *plan) error {
	if _, open := p.next.Windows.Open(time.Now()); open || r.mends(p) {
		return nil
	}
	opens := p.next.Windows.Next(time.Now())
	return &No{Waits: history.Waits{For: ForWindow, Until: opens.UTC(), Reason: fmt.Sprintf("revision %s of commit %s waits for a maintenance window, which opens at %s",
		p.next.Short(), p.next.ShortCommit(), opens.Format("2006-01-02 15:04 MST"))}}
}

// mends reports whether a change can only help the node: one that is unhealthy, one whose manifests somebody has changed by hand, and one that
// runs nothing yet, whose API server may be what it brings up.
func (r *Rollout) mends(p *plan) bool {
	bootstrap := r.History.State().Confirmed == nil && len(p.from.Manifests) == 0 && apiServerOf(p.inPlace) == ""
	return bootstrap || p.replaces != nil || p.undoesEdits()
}

// quorum has a change wait that touches etcd while its cluster cannot do without this node's member. Whatever is wrong with this node: two members
// that are down are worse than one. Only a rollback does not ask: it waits for nobody, and mostly what it changes is down as it is.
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
	return &No{Waits: history.Waits{For: ForEtcd, Again: time.Now().Add(askEtcdAgain), Reason: why}}
}

// askEtcdAgain is when etcd is asked again that could not spare its member: an election is over in seconds, and the next poll may be tomorrow.
const askEtcdAgain = 30 * time.Second

// slot has a change wait until other nodes let this one change. Where none are asked, members of etcd keep out of each other's way.
func (r *Rollout) slot(ctx context.Context, p *plan) error {
	if !r.needsSlot(p) {
		if r.staggerBegin(ctx, p) { // who was first is seen by now, and no snapshot is kept for nothing
			return r.quorum(ctx, p)
		}
		return nil
	}
	return r.refused(ctx, p, func() error { return p.Acquire(ctx, p.next, slices.ContainsFunc(p.changes, touchesEtcd)) })
}

// blockedElsewhere refuses what would repair this node, and another one has blocked. Who asks for a slot has heard that with it.
func (r *Rollout) blockedElsewhere(ctx context.Context, p *plan) error {
	if p.Against == nil || p.replaces == nil || r.isAsked(p) {
		return nil
	}
	return r.refused(ctx, p, func() error { return p.Against(ctx, p.next) })
}

// needsSlot reports whether this node is to wait for others. What mends it does not, nor does what an operator wants of this very node.
func (r *Rollout) needsSlot(p *plan) bool { return p.Acquire != nil && !r.isAsked(p) && !r.mends(p) }

// isAsked reports whether an operator holds the node at the revision.
func (r *Rollout) isAsked(p *plan) bool {
	hold := r.History.Holds().Node
	return hold != nil && hold.Revision == p.next.Digest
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

// refusal is what other nodes have against a commit. All nodes of a fleet are refused it, for as long as it takes somebody to push a fix: they are not to
// ask at each poll.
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

// stagger keeps members of etcd from being changed at the same moment by nodes of which some need no rollout slot: an operator has told them to go
// back, they undo an edit, or they have no cluster to ask. It reports whether it has waited.
func (r *Rollout) stagger(ctx context.Context, member render.Manifest) bool {
	wait := r.Etcd.Stagger(ctx, member)
	if wait == 0 {
		return false
	}
	r.progress(fmt.Sprintf("waiting for %s, so that no two members of etcd are changed at the same moment", wait.Round(time.Second)))
	pause.For(ctx, wait)
	return true
}

// snapshots keep the data of the members that a change touches. What somebody changed by hand has been done to them already; and a node that
// is unhealthy does not wait for room on a disk.
func (r *Rollout) snapshots(ctx context.Context, p *plan) error {
	if p.heals() {
		return nil
	}
	for _, member := range r.members(p) {
		err := r.Etcd.Snapshot(ctx, *member.Old)
		switch {
		case err == nil:
		case p.replaces != nil && ctx.Err() == nil:
			r.log(p.next.Origin).WithError(err).Warn("going on without a snapshot: this node is unhealthy")
		default:
			return etcdWaits(fmt.Sprintf("revision %s waits, since it changes Pod %s, of whose data there is no snapshot: %v", p.next.Short(), member.Old, err))
		}
	}
	return nil
}

// quorumByNow asks etcd again once nothing else is left to wait for: a snapshot may have taken longer than there was time.
func (r *Rollout) quorumByNow(ctx context.Context, p *plan) error {
	if !r.needsSlot(p) {
		r.staggerBegin(ctx, p)
	}
	return r.quorum(ctx, p)
}
