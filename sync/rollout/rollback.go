package rollout

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	// maxReachabilityAttempts is how often a rollback tries to reach the node, because a single response may be late.
	maxReachabilityAttempts   = 3
	reachabilityRetryInterval = 2 * time.Second
)

// startRollback records the decision to roll back, and whether the revision is to blame. Only a failed health check
// counts against the revision. A full disk, an unavailable registry, an unresponsive kubelet or a crashing agent does not.
func (r *Rollout) startRollback(t *transaction, cause error) {
	var unhealthyErr *health.UnhealthyError
	t.Rollback = &state.Rollback{
		Reason:    cause.Error(),
		Blamed:    errors.As(cause, &unhealthyErr) && !unhealthyErr.IsExternal,
		Blameless: errors.As(cause, new(*blamelessError)),
		Attempt:   r.Store.State().Attempt,
		Time:      now(),
	}
	if unhealthyErr != nil {
		t.Rollback.Reason = withOutputHint(t.Rollback.Reason, unhealthyErr.Output)
		t.Rollback.Output = unhealthyErr.Output
	}
	r.logFor(t.To).WithError(cause).Warn("rolling back: the node did not become healthy with this revision")
	if err := r.ledger().saveChange(t); err != nil { // The bad revision may have filled the disk, so the rollback must proceed.
		r.Log.WithError(err).Error("failed to record the rollback; continuing")
	}
}

// withOutputHint adds to a reason where to find the program output that the reason omits, if there is any.
func withOutputHint(reason, output string) string {
	if output == "" {
		return reason
	}
	return reason + " (`perch status` on the node shows its output)"
}

// blamelessError is a reason for a rollback that does not count against the revision.
type blamelessError struct{ reason string }

func (e *blamelessError) Error() string { return e.reason }

// RollBack marks the change in progress for rollback at an operator's request, which does not count against its revision.
// It returns false if no change is moving forward. The caller must then call Resume to perform the rollback.
func (r *Rollout) RollBack(reason string) (bool, error) {
	change := r.ledger().openChange()
	if change == nil || change.IsRollingBack() {
		return false, nil
	}
	t := &transaction{Transaction: *change}
	if err := r.ledger().loadManifests(t); err != nil {
		return false, err
	}
	if !r.ledger().canRollBack(t) {
		return false, fmt.Errorf("revision %s cannot be rolled back: there is no revision to roll back to", t.To.Short())
	}
	t.Rollback = &state.Rollback{Reason: reason, Blameless: true, Attempt: r.Store.State().Attempt, Time: now()}
	r.logFor(t.To).Warn("rolling back: " + reason)
	return true, r.ledger().saveChange(t)
}

// restoreOldRevision installs the old revision, but keeps concurrent manual upgrades, an etcd whose data may have
// been migrated or moved, and encryption that has served. If that leaves nothing to roll back, the transaction is no longer marked for rollback.
func (r *Rollout) restoreOldRevision(ctx context.Context, t *transaction) error {
	for {
		r.adoptConcurrentUpgrades(t)
		err := r.installRollbackTarget(ctx, t)
		if ctx.Err() != nil {
			return err
		}
		isPinned := err != nil && (errors.Is(err, errPodPinned) || r.etcd().pinUpgradedEtcd(ctx, t))
		if !t.IsRollingBack() {
			return err
		}
		if !isPinned && len(r.findConcurrentUpgrades(t)) == 0 {
			return err
		}
	}
}

// installRollbackTarget writes every manifest of the old revision, even if an early Pod does not become healthy. Health
// checks between writes are useless while the kubelet is down or cannot terminate Pods. In that case all files are written
// at once, so that the kubelet finds them when it starts.
func (r *Rollout) installRollbackTarget(ctx context.Context, t *transaction) error {
	unobservableErr := r.checkObservable(ctx, t.from)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return r.installWithStandIns(ctx, installation{
		transaction:      t,
		set:              t.from,
		leftover:         t.removableManifests(t.to, t.replaced),
		baseAttempt:      t.Rollback.Attempt,
		hasTimedOut:      t.Rollback.DegradedReason != "",
		mayBeTerminating: t.isResumed,
		exemptFiles:      t.findExemptFiles(),
		unobservableErr:  unobservableErr,
	})
}

// checkObservable returns an error if the node's health cannot be checked, or its kubelet cannot terminate Pods.
func (r *Rollout) checkObservable(ctx context.Context, inPlace render.Manifests) error {
	for attempt := 1; ; attempt++ {
		err := r.Node.CheckReachable(ctx, inPlace)
		isConclusive := err == nil || errors.Is(err, health.ErrKubeletInitializing)
		if isConclusive || attempt == maxReachabilityAttempts {
			return err
		}
		if !wait.Sleep(ctx, reachabilityRetryInterval) {
			return context.Cause(ctx)
		}
	}
}

// restartStuckKubelet restarts a kubelet that has started without its API server, at most once per change. Such a kubelet
// terminates no Pods (pkg/kubelet/kubelet.go, deletePod), so a broken API server would keep its successor from ever
// starting. After the restart the kubelet reads the good manifest. Restarting the kubelet does not affect running Pods.
func (r *Rollout) restartStuckKubelet(ctx context.Context, t *transaction, unobservableErr error) error {
	if !errors.Is(unobservableErr, health.ErrKubeletInitializing) || t.Rollback.KubeletRestarted {
		return nil
	}
	if len(r.RestartKubeletCommand) == 0 { // The error of the health check explains the manual steps.
		return nil
	}
	if ctx.Err() != nil {
		return nil //nolint:nilerr // The next process restarts the kubelet.
	}
	t.Rollback.KubeletRestarted = true
	if err := r.ledger().saveChange(t); err != nil {
		r.Log.WithError(err).Error("failed to record the kubelet restart; restarting it anyway")
	}
	r.logFor(t.From).Warn("restarting the kubelet: it started without its API server and cannot terminate the old Pod")
	if err := kubelet.Restart(ctx, r.RestartKubeletCommand); err != nil {
		return fmt.Errorf("restart the kubelet: %w; restart it manually so that it starts the restored manifests", err)
	}
	return nil
}

// RollbackInfo is a read-only view of a change that is being rolled back, and of the state when the rollback began.
type RollbackInfo struct {
	Change state.Transaction
	State  state.State

	from, to  render.Manifests
	readHolds func() state.Holds
}

// ActiveRollback returns the rollback in progress, or nil. It is safe to call from any goroutine.
func (r *Rollout) ActiveRollback() *RollbackInfo { return r.activeRollback.Load() }

// HasManifest reports whether a manifest belongs to either end of the change, in which case its images were already pulled.
func (i *RollbackInfo) HasManifest(manifest render.Manifest) bool {
	return containsManifest(i.from, manifest) || containsManifest(i.to, manifest)
}

// CanBeReplacedBy reports whether the rollback should be aborted in favor of a revision. The revision must differ from
// both ends of the change, and must not be blocked, backing off, held or waiting from before the change. An operator's
// revision ignores the backoff.
func (i *RollbackInfo) CanBeReplacedBy(next state.Revision) bool {
	isPartOfChange := next.Digest == i.Change.To.Digest || next.Digest == i.Change.From.Digest
	if i.isHeld(next) || isPartOfChange || wasWaitingBefore(next, i.Change) {
		return false
	}
	if i.State.Rejection(next.Digest) != nil {
		return false
	}
	return next.Source == state.SourceOperator || i.State.Deferral(next.Digest, now()) == nil
}

// isHeld reports whether a hold would delay a revision.
func (i *RollbackInfo) isHeld(next state.Revision) bool {
	holds := i.readHolds()
	var affected []string
	for _, manifest := range union(next.Manifests, i.from, i.to) {
		isUnchanged := containsManifest(next.Manifests, manifest) && containsManifest(i.from, manifest) && containsManifest(i.to, manifest)
		if !isUnchanged {
			affected = append(affected, manifest.String())
		}
	}
	isNodeHeld := holds.Node != nil && !isAllowedByHold(*holds.Node, next.Digest)
	return isNodeHeld || len(holds.FilterHeld(affected)) > 0
}
