package rollout

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file contains the ways in which a change can end. Each is a single durable write of the state.

// confirmChange makes the target of a change the confirmed revision.
func (r *Rollout) confirmChange(t *ledger.Change) (lifecycle.Outcome, error) {
	stored := r.store.State()
	ownership := r.store.Ownership()
	previous := stored.Confirmed
	failing := r.store.LastSync().Pods.Failing
	if isOperatorRollback(t) {
		stored.UndoUpdates(t.To.Digest, failing, state.Now())
	}
	// A drift repair may cover only a part of the confirmed revision, so it must not replace that revision.
	isRepairOnly := t.Source != state.SourceGit && t.Kind.IsRestore() && len(t.Adopted) == 0
	if !isRepairOnly || stored.Confirmed == nil {
		stored.Confirmed = &t.To
		ownership = newOwnership(state.Revision{Manifests: t.ToManifests, Overrides: t.Overrides, Source: t.Source}, t.Adopted)
	}
	stored.InProgress = nil
	stored.Evidence = r.node.Evidence()
	stored.Unblock(t.To.Digest)
	stored.Delays = stored.Delays.Replace(state.DelayStartTest, nil) // The next change finds it again if it still applies.
	if t.Endpoint != nil {
		stored.UncheckedEndpoint = ""
		if t.Endpoint.IsOnLoopbackInterface() {
			stored.UncheckedEndpoint = t.Endpoint.URL
		}
	}
	if t.NeedsAdmission {
		stored.AdmissionFailure = nil
	}
	if err := t.SharedAdmissionFailure; err != nil {
		stored.AdmissionFailure = &state.AdmissionFailure{Commit: t.To.Commit, Reason: err.Error(), Time: state.Now()}
	}
	blockRevisions(&stored, t.PendingBlocks)
	record := newRecord(t, lifecycle.Confirmed)
	if t.Kind == state.KindDriftRepair && t.IsStuck() && len(r.edits.warnings()) > 0 {
		record.Outcome = lifecycle.Replaced
		record.Reason = "the node works only with a manual edit: " + t.StuckReason
	}
	stored.AddRecord(record)
	recordUpdate(t, &stored, previous, r.store.Ownership(), failing)
	if err := r.ledger.CloseChange(stored, ownership); err != nil {
		return lifecycle.Interrupted, fmt.Errorf("the revision is running, but saving the state failed; the next sync will retry: %w", err)
	}
	ledger.WithOrigin(r.log, t.To).Info("confirmed: the node runs this revision")
	return lifecycle.Confirmed, r.store.Prune()
}

// confirmRollback records a successful rollback. See blame.go for what becomes of the revision.
func (r *Rollout) confirmRollback(t *ledger.Change) (lifecycle.Outcome, error) {
	if err := r.ledger.StageRollbackTarget(t); err != nil {
		return lifecycle.Interrupted, fmt.Errorf("the rollback succeeded, but storing its revision failed; the next sync will retry: %w", err)
	}
	stored := r.store.State()
	isBlocked := isToBlame(t, stored.Confirmed)
	stored.InProgress = nil
	stored.Evidence = r.node.Evidence()
	switch {
	case stored.Confirmed == nil || stored.Confirmed.Commit == "":
		stored.Confirmed = &t.From // The adopted manifests have now passed a health check.
	case t.PinnedRevision != nil:
		stored.Confirmed = t.PinnedRevision
	}
	rejection := newRejection(t.Transaction)
	rejection.Unhealthy = t.Rollback.Blamed
	switch {
	case isBlocked:
		stored.Reject(rejection)
	case t.Rollback.Blameless:
		stored.Unblock(t.To.Digest) // The node may have been degraded during the rollback, which starts a backoff.
	default:
		stored.Defer(rejection)
	}
	blockRevisions(&stored, t.PendingBlocks)
	record := newRecord(t, lifecycle.RolledBack)
	record.Blamed = isBlocked
	stored.AddRecord(record)
	if err := r.ledger.CloseChange(stored, r.store.Ownership()); err != nil {
		return lifecycle.Interrupted, fmt.Errorf("the rollback succeeded, but saving the state failed; the next sync will retry: %w", err)
	}
	ledger.WithOrigin(r.log, t.From).WithField("blocked", isBlocked).Info("rolled back: the node runs its confirmed revision again")
	rolledBackErr := fmt.Errorf("revision %s of commit %s was rolled back: %s", t.To.Short(), t.To.ShortCommit(), t.Rollback.Describe())
	return lifecycle.RolledBack, errors.Join(rolledBackErr, r.store.Prune())
}

// newRejection returns the entry for the target of a change that is being rolled back.
func newRejection(t state.Transaction) state.Rejection {
	rejection := state.Rejection{Origin: t.To, Reason: t.Rollback.Describe(), Output: t.Rollback.Output, Check: t.Rollback.Check, RejectedAt: state.Now()}
	if rejection.Check == state.CheckAccess {
		rejection.AgentWrites = t.AgentWrites
	}
	return rejection
}

// markDegraded records that the node is still unhealthy after a rollback. The change stays open, so each sync checks the
// confirmed revision again, and a newer commit may replace the change.
func (r *Rollout) markDegraded(t *ledger.Change, healthErr error) (lifecycle.Outcome, error) {
	isFirstFailure := t.IsRestoring()
	postponed, isPostponed := errors.AsType[*postponedError](healthErr)
	isOnlyWaiting := isPostponed && postponed.isRestHealthy
	hasOnlyWaited := isOnlyWaiting && (isFirstFailure || t.IsPostponed())
	t.Rollback.Obstacle = ""
	if isPostponed {
		t.Rollback.Obstacle = postponed.obstacle()
	} else if writeErr := r.explainFailedWrites(t, healthErr); writeErr != nil {
		t.Rollback.Obstacle = state.ObstacleWrite
		healthErr = writeErr
	}
	t.Rollback.AwaitsImages = hasOnlyWaited && t.Rollback.Obstacle == state.ObstacleImages
	t.Rollback.AwaitsQuorum = hasOnlyWaited && t.Rollback.Obstacle == state.ObstacleQuorum
	t.Rollback.AwaitsSpace = hasOnlyWaited && t.Rollback.Obstacle == state.ObstacleSpace
	t.Rollback.AwaitsRuntime = hasOnlyWaited && t.Rollback.Obstacle == state.ObstacleRuntime
	if !isOnlyWaiting {
		t.PendingBlocks = nil // The node is unhealthy without these revisions too, so its recovery proves nothing about them.
	}
	t.Downtime = measureDowntime(t)
	t.Rollback.DegradedReason = healthErr.Error()
	r.ledger.RememberChange(t)
	stored := r.store.State()
	stored.InProgress = new(t.Clone())
	if isFirstFailure || !stored.Deferred.Has(t.To.Digest) {
		rejection := newRejection(t.Transaction)
		rejection.Unhealthy = t.Rollback.Blamed
		stored.Defer(rejection)
	}
	saveErr := r.store.Save(stored)
	degradedErr := fmt.Errorf("degraded: the confirmed revision %s was restored, but the node is still unhealthy; inspect the node or push a fix; "+
		"the node will retry the rolled-back revision %s later. Cause: %w\nReason for the rollback: %s",
		t.From.Short(), t.To.Short(), healthErr, t.Rollback.Describe())
	if t.Rollback.Obstacle != "" {
		degradedErr = newIncompleteRollbackError(t.Transaction)
	}
	return lifecycle.Degraded, errors.Join(degradedErr, saveErr)
}

// markStuck leaves an unhealthy revision in place because there is no revision to roll back to. The revision may only be
// slow to start, so each sync checks it again.
// Emptying the manifest directory instead would also remove the Pods that work.
func (r *Rollout) markStuck(t *ledger.Change, healthErr error) (lifecycle.Outcome, error) {
	t.StuckReason = healthErr.Error()
	t.Downtime = measureDowntime(t)
	degradedErr := fmt.Errorf("degraded: revision %s is unhealthy and there is no revision to roll back to, so it stays in place and perch keeps checking it; "+
		"inspect the node or push a fix. Cause: %w", t.To.Short(), healthErr)
	if t.Kind == state.KindRestart {
		degradedErr = fmt.Errorf("degraded: the node is unhealthy after a restart, and perch keeps checking it; inspect the files that the Pod reads, "+
			"then run `perch restart` again unless it recovers. Cause: %w", healthErr)
	}
	return lifecycle.Degraded, errors.Join(degradedErr, r.ledger.SaveChange(t))
}

// abandonChange ends a change that has no rollback target, because the node is being upgraded manually, etcd cannot
// spare its member or an image is unavailable. The next poll detects the remaining drift.
func (r *Rollout) abandonChange(t *ledger.Change, cause error) (lifecycle.Outcome, error) {
	stored := r.store.State()
	stored.InProgress = nil
	stored.AddRecord(newRecord(t, lifecycle.Replaced))
	return lifecycle.Held, errors.Join(cause, r.ledger.CloseChange(stored, r.store.Ownership()))
}

// postponeChange ends a change that etcd or a missing image has stopped halfway. An operator's request for a restart is
// renewed for the remaining Pods. Drift and outdated certificates are detected again anyway.
func (r *Rollout) postponeChange(t *ledger.Change, cause error) (lifecycle.Outcome, error) {
	if t.Trigger.Kind != state.TriggerRestart {
		return r.abandonChange(t, cause)
	}
	scan, err := r.dir.Scan()
	if err != nil {
		return lifecycle.Interrupted, errors.Join(cause, err)
	}
	request := state.RestartRequest{Operator: t.Trigger.Operator, Reason: t.Trigger.OperatorReason, Since: findRequestTime(t)}
	for _, m := range manifestset.SelectFiles(t.ToManifests, ledger.FindPendingRestarts(scan, t.Transaction)) {
		request.Pods = append(request.Pods, m.String())
	}
	if len(request.Pods) > 0 {
		if err := state.RenewRestartRequest(r.store.Dir(), request); err != nil {
			return lifecycle.Interrupted, errors.Join(cause, err)
		}
	}
	return r.abandonChange(t, cause)
}

// suspendChange saves a change for the next process to resume. It resets the crash count, because a shutdown is not a
// failure.
func (r *Rollout) suspendChange(t *ledger.Change) (lifecycle.Outcome, error) {
	t.Starts = 0
	t.Downtime = measureDowntime(t)
	stoppedErr := fmt.Errorf("stopped during the change to revision %s; it resumes when the agent next starts", t.To.Short())
	return lifecycle.Interrupted, errors.Join(stoppedErr, r.ledger.SaveChange(t))
}

// newRecord returns the history record for a change that has ended.
func newRecord(t *ledger.Change, outcome lifecycle.Outcome) state.Record {
	record := state.Record{
		Origin:   t.To,
		Kind:     t.Kind,
		From:     cmp.Or(t.OriginalFrom, t.From.Digest),
		Started:  t.Started,
		Ended:    state.Now(),
		Outcome:  outcome,
		Downtime: measureDowntime(t),
		Trigger:  t.Trigger,
		Reason:   t.Caveat,
	}
	record.Overrides = t.UsedOverrides
	record.Untested = t.Untested
	record.Causes = t.Causes
	record.Restarts = t.Starts
	if t.Rollback != nil {
		record.Reason = t.Rollback.Describe()
	}
	switch {
	case outcome == lifecycle.Confirmed && t.Kind == state.KindRestart && len(t.RestartFiles) == 0: // See omitExpiredRestarts.
		record.Outcome = lifecycle.Replaced
		record.Reason = "the request expired before any Pod was restarted"
	case outcome == lifecycle.Confirmed && t.Kind == state.KindRestart:
		record.Outcome = lifecycle.Restarted
	case outcome == lifecycle.Confirmed && t.Kind.IsRestore():
		record.Outcome = lifecycle.Healed
	}
	return record
}

// measureDowntime stops the meter and returns the downtime of the API server during the change, across restarts of the
// agent. It returns nil if the downtime is unknown.
func measureDowntime(t *ledger.Change) *state.Downtime {
	if t.StopMeter == nil {
		return t.Downtime
	}
	measured := t.StopMeter()
	if !measured.Known {
		return t.Downtime
	}
	downtime := &state.Downtime{Total: state.RoundToSeconds(measured.Total), Longest: state.RoundToSeconds(measured.Longest)}
	if earlier := t.Downtime; earlier != nil {
		downtime.Total += earlier.Total
		downtime.Longest = max(downtime.Longest, earlier.Longest)
		downtime.Partial = earlier.Partial
	}
	if t.Starts > 0 || !t.IsActive() { // Nothing is measured during a restart, or between checks of a degraded node.
		downtime.Partial = true
	}
	return downtime
}
