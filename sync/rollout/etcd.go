package rollout

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/pause"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// Etcd is what a member of etcd needs before it is touched.
type Etcd struct {
	// MayChange returns what speaks against taking the member down that runs as old; next is nil if none is to follow. An objection that
	// names nothing cannot be overridden. The error is that nobody can tell.
	MayChange func(ctx context.Context, old render.Manifest, next *render.Manifest) ([]guard.Objection, error)
	// Saved is when its data were kept last; zero: never.
	Saved func(old render.Manifest) time.Time
	// Snapshot keeps its data.
	Snapshot func(ctx context.Context, old render.Manifest) error
	// Stagger is for how long to wait until the member's own time, in which no other one is taken down.
	Stagger func(ctx context.Context, old render.Manifest) time.Duration
	// Founds reports whether a member that is to be started would found a cluster of its own, although this node belongs to one. Nil: nobody can tell.
	Founds func(ctx context.Context, next render.Manifest) bool
}

// founds refuses an etcd that would found a cluster of its own on a node of another one: the API server on it would serve an empty cluster, and whoever comes to it by a
// load balancer would find nothing.
func (r *Rollout) founds(ctx context.Context, p *plan) error {
	if r.Etcd == nil || r.Etcd.Founds == nil {
		return nil
	}
	var objections []guard.Objection
	for _, change := range p.changes {
		if change.Old == nil && change.New != nil && r.Etcd.Founds(ctx, *change.New) {
			objections = append(objections, guard.Objection{Guard: nodeselect.EtcdQuorum, Of: "a new cluster of " + change.Pod(),
				Reason: fmt.Sprintf("Pod %s has no data here and is told of no other member, so it would found a cluster of its own beside the one that this node belongs to; "+
					"add it to that one (etcdctl member add), and give it --initial-cluster with all members and --initial-cluster-state=existing", change.Pod())})
		}
	}
	if err := p.check(objections...); err != nil {
		return refuses(ForGuard, err)
	}
	return nil
}

// askEtcd returns what speaks against a change and can be overridden, or as an error what cannot, or that nobody can tell.
func (r *Rollout) askEtcd(ctx context.Context, member manifestdir.Change) ([]guard.Objection, error) {
	objections, err := r.Etcd.MayChange(ctx, *member.Old, member.New)
	for _, objection := range objections {
		if objection.Of == "" {
			return nil, errors.New(objection.Reason)
		}
	}
	return objections, err
}

// waitForQuorum returns once etcd can spare the member that a change takes down: since the transaction was begun other Pods may have been changed, or the power may
// have been cut, and other members have gone. After a minute in which it cannot, the change ends; it is begun again when etcd allows it.
//
// Etcd's answer is always the last thing before the write. So it is asked again after a snapshot, and after the wait for the member's own time. A node that
// holds a rollout slot waits for that, too: others may reach their members at the same moment without one.
func (r *Rollout) waitForQuorum(ctx context.Context, t *transaction, change manifestdir.Change) error {
	if r.Etcd == nil || !takesEtcdDown(change) || t.From.Digest == t.To.Digest && !t.heals() { // the last is a revert, which ends a rollback
		return nil
	}
	isOwnTime, isSaved := false, false
	for {
		waited, err := r.pollQuorum(ctx, t, change)
		if err != nil {
			return err
		}
		if waited {
			isOwnTime, isSaved = false, false
		}
		switch {
		case !isSaved && r.snapshotLate(ctx, t, *change.Old):
			isSaved = true
		case !isOwnTime && r.stagger(ctx, *change.Old):
			isOwnTime, isSaved = true, true
		default:
			return context.Cause(ctx)
		}
	}
}

// pollQuorum asks etcd until it can spare a member, and reports whether it had to ask more than once.
func (r *Rollout) pollQuorum(ctx context.Context, t *transaction, change manifestdir.Change) (waited bool, err error) {
	for end := time.Now().Add(longestWithoutQuorum); ; waited = true {
		objections, err := r.askEtcd(ctx, change)
		if err == nil {
			err = guard.Refusal(guard.Standing(objections, t.Overrides))
		}
		switch {
		case ctx.Err() != nil || err == nil:
			return waited, context.Cause(ctx)
		case !time.Now().Before(end):
			return waited, &blameless{fmt.Sprintf("Pod %s is left as it is, since etcd cannot spare its member any more: %v", change.Old, err)}
		case !waited:
			r.Log.WithError(err).WithField("pod", change.Pod()).Warn("waiting with this Pod until etcd can spare its member")
			r.progress("waiting until etcd can spare its member: " + err.Error())
		}
		pause.For(ctx, askEtcdSoon)
	}
}

// snapshotLate keeps the data of a member that did not run when the change was begun, and does by now. It reports whether it has tried to.
func (r *Rollout) snapshotLate(ctx context.Context, t *transaction, member render.Manifest) bool {
	if t.heals() || len(t.Left) > 0 || r.Etcd.Saved(member).After(t.Started.Add(-longestUnsaved)) { // a repair waits for no copy
		return false
	}
	if err := r.Etcd.Snapshot(ctx, member); err != nil && ctx.Err() == nil {
		r.Log.WithError(err).WithField("pod", member.String()).Warn("going on without a snapshot: the change is in progress")
	}
	return true
}

// longestUnsaved is how old a snapshot may be when a change begins: it was taken for that one, which then waited for its slot.
const longestUnsaved = 5 * time.Minute

// In the middle of a change etcd is asked more often, and not for long.
const (
	askEtcdSoon          = 3 * time.Second
	longestWithoutQuorum = time.Minute
)

// members are the changes by which etcd is taken down.
func (r *Rollout) members(p *plan) []manifestdir.Change {
	if r.Etcd == nil {
		return nil
	}
	var members []manifestdir.Change
	seen := map[string]bool{}
	for _, change := range p.changes {
		if takesEtcdDown(change) && !seen[change.File] {
			members, seen[change.File] = append(members, change), true
		}
	}
	return members
}

func takesEtcdDown(change manifestdir.Change) bool {
	return change.Old != nil && controlplane.Runs(change.Old.Pod, controlplane.Etcd)
}

// touchesEtcd reports whether a change takes a member down, or brings one that its rollback would take down.
func touchesEtcd(change manifestdir.Change) bool {
	return takesEtcdDown(change) || change.New != nil && controlplane.Runs(change.New.Pod, controlplane.Etcd)
}
