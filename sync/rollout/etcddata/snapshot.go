package etcddata

import (
	"context"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
)

// maxSnapshotAge is how much older than the change a snapshot may be. The change may have waited for its rollout slot
// after taking the snapshot.
const maxSnapshotAge = 5 * time.Minute

// TakeSnapshot calls Etcd.Snapshot as a blocking step.
func (e *Protector) TakeSnapshot(ctx context.Context, member render.Manifest) (err error) {
	e.waiter.RunBlocking(ctx, func() { err = e.member.Snapshot(ctx, member) })
	return err
}

// TakeMissingSnapshot takes a snapshot of a member that was down when the change began. It reports whether it made an
// attempt.
func (e *Protector) TakeMissingSnapshot(ctx context.Context, t *ledger.Change, member render.Manifest) bool {
	if !t.Policy().RequiresSnapshot || e.member.LastSnapshotTime(member).After(t.Started.Add(-maxSnapshotAge)) {
		return false
	}
	if err := e.TakeSnapshot(ctx, member); err != nil && ctx.Err() == nil {
		e.log.WithError(err).WithField("pod", member.String()).Warn("continuing without a snapshot, because the change is already in progress")
	}
	return true
}
