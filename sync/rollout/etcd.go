package rollout

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// Etcd has the checks and snapshots that come before a member of etcd is changed.
type Etcd struct {
	// MayChange returns the objections to taking the member down; next is nil if it is removed. An objection without a name cannot be overridden. An
	// error means that etcd could not be asked.
	MayChange func(ctx context.Context, old render.Manifest, next *render.Manifest) ([]guard.Objection, error)
	// Saved returns the time of the member's last snapshot; zero: there is none.
	Saved func(old render.Manifest) time.Time
	// Snapshot saves the member's data.
	Snapshot func(ctx context.Context, old render.Manifest) error
	// Stagger returns the wait until the member's time slice, in which no other member is taken down.
	Stagger func(ctx context.Context, old render.Manifest) time.Duration
	// RunningVersion returns the version that the member reports. Nil: it is not asked.
	RunningVersion func(ctx context.Context, member render.Manifest) (string, error)
	// Founds reports whether a new member would found a second cluster, although this node belongs to one. Nil: not checked.
	Founds func(ctx context.Context, next render.Manifest) bool
	// Baseline describes the member before it gets another image. Nil: nothing is recorded.
	Baseline func(ctx context.Context, old render.Manifest) state.EtcdBaseline
	// CheckMigration reports whether the cluster has moved beyond the old version; see etcd.Etcd.CheckMigration. Nil: only the data are read.
	CheckMigration func(ctx context.Context, old, next *corev1.Pod, oldVersion *version.Version, others []state.EtcdMember) etcd.Migration
}

// founds refuses an etcd that would found a second cluster. Its API server would serve an empty cluster to clients of the load balancer.
func (r *Rollout) founds(ctx context.Context, p *plan) error {
	if r.Etcd == nil || r.Etcd.Founds == nil {
		return nil
	}
	var objections []guard.Objection
	for _, change := range p.changes {
		if change.Old == nil && change.New != nil && r.Etcd.Founds(ctx, *change.New) {
			// The Of text is a released identifier. Do not change it.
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

// askEtcd returns the objections that can be overridden. Any other objection, and a failure to ask, is the error.
func (r *Rollout) askEtcd(ctx context.Context, member manifestdir.Change) ([]guard.Objection, error) {
	objections, err := r.Etcd.MayChange(ctx, *member.Old, member.New)
	for _, objection := range objections {
		if objection.Of == "" {
			return nil, errors.New(objection.Reason)
		}
	}
	return objections, err
}

// waitForQuorum returns once etcd can spare the member that a change takes down. Other members may have failed since the transaction began, such as in a
// power cut. After a minute it gives up; the change is begun again when etcd allows it.
//
// The quorum check is always the last step before the write. So it is repeated after a snapshot, and after the wait for the member's time slice. The
// holder of a rollout slot waits for its time slice, too: nodes without a slot may reach their members at the same moment.
func (r *Rollout) waitForQuorum(ctx context.Context, t *transaction, change manifestdir.Change) error {
	if r.Etcd == nil || !takesEtcdDown(change) || !t.policy().waitsBeforeWrite {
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
		r.sleep(ctx, askEtcdSoon)
	}
}

// snapshotLate takes a snapshot of a member that was down when the change began. It reports whether it has tried to.
func (r *Rollout) snapshotLate(ctx context.Context, t *transaction, member render.Manifest) bool {
	if t.policy().snapshot != snapshotRequired || r.Etcd.Saved(member).After(t.Started.Add(-longestUnsaved)) { // a repair waits for no copy
		return false
	}
	if err := r.takeSnapshot(ctx, member); err != nil && ctx.Err() == nil {
		r.Log.WithError(err).WithField("pod", member.String()).Warn("going on without a snapshot: the change is in progress")
	}
	return true
}

// longestUnsaved is how much older than the change a snapshot may be: the change may have waited for its slot after taking it.
const longestUnsaved = 5 * time.Minute

// In the middle of a change etcd is asked more often, and not for long.
const (
	askEtcdSoon          = 3 * time.Second
	longestWithoutQuorum = time.Minute
)

// members returns the changes that take a member of etcd down.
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
