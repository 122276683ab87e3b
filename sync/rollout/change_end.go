package rollout

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// This file contains the ways in which a change can end. Each is a single durable write of the state.

// confirmChange makes the target of a change the confirmed revision.
func (r *Rollout) confirmChange(t *transaction) (lifecycle.Outcome, error) {
	stored := r.History.State()
	ownership := r.History.Own()
	// A drift repair may cover only a part of the confirmed revision, so it must not replace that revision.
	isRepairOnly := t.Source != state.SourceGit && t.Kind.IsRestore() && len(t.Adopted) == 0
	if !isRepairOnly || stored.Confirmed == nil {
		stored.Confirmed = &t.To
		ownership = newOwnership(state.Revision{Manifests: t.to, Overrides: t.Overrides, Source: t.Source}, t.Adopted)
	}
	stored.InProgress = nil
	stored.Evidence = r.Node.Evidence()
	stored.Forgive(t.To.Digest)
	blockRevisions(&stored, t.Blames)
	stored.Add(t.newRecord(lifecycle.Confirmed))
	if err := r.closeChange(stored, ownership); err != nil {
		return lifecycle.Interrupted, fmt.Errorf("the revision is running, but saving the state failed; the next sync will retry: %w", err)
	}
	r.logFor(t.To).Info("confirmed: the node runs this revision")
	return lifecycle.Confirmed, r.History.Prune()
}

// confirmRollback records a successful rollback. The revision is blocked only if the rollback made the node healthy. It
// merely backs off if the old revision was also unhealthy, before the change or for a while after the rollback, or if no
// Pod was restored and there was nothing to compare.
func (r *Rollout) confirmRollback(t *transaction) (lifecycle.Outcome, error) {
	if err := r.stageRollbackTarget(t); err != nil {
		return lifecycle.Interrupted, fmt.Errorf("the rollback succeeded, but storing its revision failed; the next sync will retry: %w", err)
	}
	stored := r.History.State()
	isBlocked := t.isToBlame(stored.Confirmed)
	stored.InProgress = nil
	stored.Evidence = r.Node.Evidence()
	switch {
	case stored.Confirmed == nil || stored.Confirmed.Commit == "":
		stored.Confirmed = &t.From // The adopted manifests have now passed a health check.
	case t.Keeps != nil:
		stored.Confirmed = t.Keeps
	}
	rejection := state.Rejection{Origin: t.To, Reason: t.Back.Reason, RejectedAt: now(), Unhealthy: t.Back.Blame}
	switch {
	case isBlocked:
		stored.Reject(rejection)
	case t.Back.Asked:
		stored.Forgive(t.To.Digest) // The node may have been degraded during the rollback, which starts a backoff.
	default:
		stored.Defer(rejection)
	}
	blockRevisions(&stored, t.Blames)
	record := t.newRecord(lifecycle.RolledBack)
	record.Blamed = isBlocked
	stored.Add(record)
	if err := r.closeChange(stored, r.History.Own()); err != nil {
		return lifecycle.Interrupted, fmt.Errorf("the rollback succeeded, but saving the state failed; the next sync will retry: %w", err)
	}
	r.logFor(t.From).WithField("blocked", isBlocked).Info("rolled back: the node runs its confirmed revision again")
	rolledBackErr := fmt.Errorf("revision %s of commit %s was rolled back: %s", t.To.Short(), t.To.ShortCommit(), t.Back.Reason)
	return lifecycle.RolledBack, errors.Join(rolledBackErr, r.History.Prune())
}

// isToBlame reports whether a rolled-back revision should be blocked once the node is healthy without it.
func (t *transaction) isToBlame(confirmed *state.Origin) bool {
	if !t.Back.Blame || t.Back.Degraded != "" {
		return false
	}
	from := withoutFilesOf(t.from, filterStandIns(t.from)) // An inactive stand-in is no evidence of health.
	isTargetConfirmed := confirmed != nil && confirmed.Digest == t.To.Digest
	if len(from) == 0 || isTargetConfirmed {
		return false
	}
	wasChangedPodUnhealthy := slices.ContainsFunc(t.to, func(m render.Manifest) bool {
		return t.Before[m.File] != "" && !containsManifest(t.from, m)
	})
	// If every Pod was unhealthy before the change, the same cause may have affected a new Pod.
	wasAnyPodHealthy := slices.ContainsFunc(from, func(m render.Manifest) bool { return t.Before[m.File] == "" })
	return !wasChangedPodUnhealthy && wasAnyPodHealthy
}

// blockRevisions blocks the revisions whose rollback an operator has interrupted. They were only backing off, but the
// node has now become healthy without them.
func blockRevisions(stored *state.State, digests []string) {
	for _, digest := range digests {
		if i := slices.IndexFunc(stored.Deferred, func(r state.Rejection) bool { return r.Digest == digest }); i >= 0 {
			rejection := stored.Deferred[i]
			rejection.Until = time.Time{}
			rejection.Tries = 0
			stored.Reject(rejection)
		}
	}
}

// markDegraded records that the node is still unhealthy after a rollback. The change stays open, so each sync checks the
// confirmed revision again, and a newer commit may replace the change.
func (r *Rollout) markDegraded(t *transaction, healthErr error) (lifecycle.Outcome, error) {
	isFirstFailure := t.Back.Degraded == ""
	t.Away = t.measureDowntime()
	t.Back.Degraded = healthErr.Error()
	r.change = new(t.Clone())
	stored := r.History.State()
	stored.InProgress = new(t.Clone())
	if isFirstFailure || !stored.Deferred.Has(t.To.Digest) {
		stored.Defer(state.Rejection{Origin: t.To, Reason: t.Back.Reason, RejectedAt: now(), Unhealthy: t.Back.Blame})
	}
	saveErr := r.History.Save(stored)
	degradedErr := fmt.Errorf("degraded: the confirmed revision %s was restored, but the node is still unhealthy; inspect the node or push a fix; "+
		"the rolled-back revision %s is not blocked and will be retried later. Cause: %w\nReason for the rollback: %s",
		t.From.Short(), t.To.Short(), healthErr, t.Back.Reason)
	return lifecycle.Degraded, errors.Join(degradedErr, saveErr)
}

// markStuck leaves an unhealthy revision in place because there is no revision to roll back to. The revision may only be
// slow to start, so each sync checks it again.
func (r *Rollout) markStuck(t *transaction, healthErr error) (lifecycle.Outcome, error) {
	t.Stuck = healthErr.Error()
	t.Away = t.measureDowntime()
	degradedErr := fmt.Errorf("degraded: revision %s is unhealthy and there is no revision to roll back to, so it stays in place and perch keeps checking it; "+
		"inspect the node or push a fix. Cause: %w", t.To.Short(), healthErr)
	return lifecycle.Degraded, errors.Join(degradedErr, r.saveChange(t))
}

// abandonChange ends a change that has no rollback target, because the node is being upgraded manually or etcd cannot
// spare its member. The next poll detects the remaining drift.
func (r *Rollout) abandonChange(t *transaction, cause error) (lifecycle.Outcome, error) {
	stored := r.History.State()
	stored.InProgress = nil
	stored.Add(t.newRecord(lifecycle.Replaced))
	return lifecycle.Held, errors.Join(cause, r.closeChange(stored, r.History.Own()))
}

// suspendChange saves a change for the next process to resume. It resets the crash count, because a shutdown is not a
// failure.
func (r *Rollout) suspendChange(t *transaction) (lifecycle.Outcome, error) {
	t.Starts = 0
	t.Away = t.measureDowntime()
	stoppedErr := fmt.Errorf("stopped during the change to revision %s; it resumes when the agent next starts", t.To.Short())
	return lifecycle.Interrupted, errors.Join(stoppedErr, r.saveChange(t))
}

// saveChange records the change in progress. This process keeps it in memory even if the write fails.
func (r *Rollout) saveChange(t *transaction) error {
	r.change = new(t.Clone())
	stored := r.History.State()
	stored.InProgress = new(t.Clone())
	return r.History.Save(stored)
}

// closeChange saves a state that has no change in progress. The change stays open until the write succeeds.
func (r *Rollout) closeChange(stored state.State, ownership state.Own) error {
	if err := r.History.Confirm(stored, ownership); err != nil {
		return err
	}
	r.change = nil
	return nil
}

// newRecord returns the history record for a change that has ended.
func (t *transaction) newRecord(outcome lifecycle.Outcome) state.Record {
	record := state.Record{
		Origin:  t.To,
		Kind:    t.Kind,
		From:    cmp.Or(t.OriginalFrom, t.From.Digest),
		Started: t.Started,
		Ended:   now(),
		Outcome: outcome,
		Away:    t.measureDowntime(),
		Trigger: t.Trigger,
	}
	record.Resumed = t.Starts
	if t.Back != nil {
		record.Reason = t.Back.Reason
	}
	if outcome == lifecycle.Confirmed && t.Kind.IsRestore() {
		record.Outcome = lifecycle.Healed
	}
	return record
}

// measureDowntime stops the meter and returns the downtime of the API server during the change, across restarts of the
// agent. It returns nil if the downtime is unknown.
func (t *transaction) measureDowntime() *state.Away {
	if t.stopMeter == nil {
		return t.Away
	}
	measured := t.stopMeter()
	if !measured.Known {
		return t.Away
	}
	downtime := &state.Away{Total: state.InSeconds(measured.Total), Longest: state.InSeconds(measured.Longest)}
	if earlier := t.Away; earlier != nil {
		downtime.Total += earlier.Total
		downtime.Longest = max(downtime.Longest, earlier.Longest)
		downtime.Partly = earlier.Partly
	}
	if t.Starts > 0 || t.Problem() != "" { // Nothing is measured during a restart, or between checks of a degraded node.
		downtime.Partly = true
	}
	return downtime
}
