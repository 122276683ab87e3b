package agent

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// These are the values of state.LastSync.PollResult.
const (
	polledNew       = "new"
	polledUnchanged = "unchanged"
	polledRefused   = "refused"
	polledFailed    = "failed"
)

var stateFault = faults.Fault{Summary: "the agent cannot write to its state directory", Fix: "free up space or repair the disk", Delay: time.Minute}

// syncRecord collects what the current or last sync has found.
type syncRecord struct {
	last       state.LastSync
	fetch      fetchResult       // fetch is the most recent request to Git in this sync.
	verifiedAt time.Time         // verifiedAt is when source.url last offered an acceptable commit before this sync.
	place      *nodeselect.Place // place is the node's position in the rollout of the desired revision, if known.
	retryAt    time.Time         // retryAt is when a refusal by other nodes should be checked again, or zero.
	// hasAbandonedFetch is true if this sync has canceled a request to Git in favor of more urgent work.
	hasAbandonedFetch bool
}

// startRecord starts the record of a sync, and carries over the fields that outlast a sync.
func (a *Agent) startRecord() {
	previous := a.Store.LastSync()
	a.record.verifiedAt = lastVerifiedAt(a.record.last, previous)
	a.record.last = state.LastSync{Newest: previous.Newest, Desired: previous.Desired, Warnings: previous.Warnings}
	a.record.fetch = fetchResult{}
	a.record.hasAbandonedFetch = false
}

// recordCommit saves the newest commit before it is applied. A change can take an hour, and the status must show the
// commit meanwhile. A failed or canceled poll leaves the previous commit on record.
func (a *Agent) recordCommit(ctx context.Context, commit PollResult) {
	last := &a.record.last
	last.Commit = commit.Revision.Commit
	newest := state.NewestCommit{Commit: commit.Revision.Commit, Subject: commit.Revision.Subject, UnusableReason: errorText(commit.Err)}
	if commit.Err == nil && len(commit.step.Steps) > 0 {
		newest = state.NewestCommit{Commit: commit.newest.Commit, Subject: commit.newest.Subject, Barrier: commit.step.Steps[0].Barrier, Steps: commit.Steps()}
		newest.Digest = commit.newest.Digest
	}
	if isJoinWait(commit.Err) {
		newest.UnusableReason = ""
	}
	if refusal, ok := errors.AsType[*gitsrc.Refusal](primaryError(commit.Err)); ok {
		newest.Commit = refusal.Commit
	}
	if ctx.Err() == nil && newest.Commit != "" {
		last.Newest = &newest
	}
	if commit.Err == nil {
		last.Desired = new(commit.Revision.Origin)
		a.record.place = new(commit.Revision.Place)
		a.restart.windows = commit.Revision.Windows
		a.gitSettings.observe(commit.Revision)
		state.SavePlacement(a.Store.Dir(), commit.Revision) //nolint:errcheck // Each sync tries again, and saveRecord reports a failing disk.
	}
	a.withdrawDesiredCommit(commit.Err)

	stored := a.Store.LastSync()
	updated := stored
	updated.Newest = last.Newest
	updated.Desired = last.Desired
	if commit.fetch.commit != nil {
		updated.FetchFailure = trackFetchFailure(stored.FetchFailure, commit.fetch)
	}
	if !reflect.DeepEqual(updated.Desired, stored.Desired) {
		updated.Wait = nil // The recorded wait belongs to the previous revision.
	}
	if !reflect.DeepEqual(updated, stored) {
		a.Store.SaveLastSync(updated) //nolint:errcheck // saveRecord reports the error at the end of the sync.
	}
}

// finishRecord saves and publishes the result of a sync, and returns it with the final outcome.
func (a *Agent) finishRecord(ctx context.Context, trigger Trigger, result Result) Result {
	if trigger == TriggerRollback { // A rollback without a running agent is not a sync, and only prints its result.
		a.clearProgress()
		return result
	}
	isCanceled := ctx.Err() != nil && result.Outcome == lifecycle.Failed
	if isCanceled {
		result.Outcome = lifecycle.Interrupted
	}
	if result.Outcome != lifecycle.Interrupted {
		a.logDegraded(result)
	}
	a.freshness.update(&a.record)
	last := &a.record.last
	last.Time = state.Now()
	last.Outcome = result.Outcome
	last.Error = errorText(result.Err)
	last.Drift = a.drift.all()
	last.Wait = result.waitReason()
	a.record.retryAt = result.refusalRetryTime()
	last.PollResult = a.record.fetch.summary()
	last.Refusal = refusalOfSync(result, *last)
	last.RefusalCause = ""
	if last.Refusal != nil {
		last.RefusalCause = describeRefusalCause(result.Err)
	}
	a.gitSettings.advance(ctx, !a.isDaemon)
	a.refreshDataStatus()
	a.kubeadm.check(ctx)
	a.pods.check(ctx)
	last.Pods = a.Store.LastSync().Pods
	a.refreshWarnings(ctx)
	a.warnings.record(last)
	a.warnings.hasNews = false

	published := *last
	if previous := a.Store.LastSync(); isCanceled && !previous.Time.IsZero() {
		*last = previous // The fleet relies on the last complete record.
	}
	a.saveRecord()
	a.publishStatus(&published)
	a.fleet.report(ctx)
	return result
}

// recordDriftRepair updates the record of the last sync after a drift repair between two syncs. A repair that succeeds
// or waits does not hide a failed poll, or a commit that is refused or waiting.
func (a *Agent) recordDriftRepair(ctx context.Context, result Result) {
	// Some warnings concern the newest commit, so the stored ones are kept until this process has rendered a commit.
	if commit, _ := a.Poller.latest(); commit.Revision.Commit != "" {
		a.refreshWarnings(ctx)
	}
	last := &a.record.last
	warningsChanged := a.warnings.record(last)
	isSameDrift := slices.Equal(last.Drift, a.drift.all()) && slices.Equal(last.SavedEdits, a.Rollout.Edits().ListRecentCopies())
	if result.Outcome == lifecycle.Unchanged && isSameDrift && !warningsChanged {
		return
	}
	hadDrift := len(last.Drift) > 0
	last.Drift = a.drift.all()
	var published *state.LastSync
	if result.Outcome != lifecycle.Unchanged && result.Outcome != lifecycle.Interrupted {
		a.logDegraded(result)
		repairHasProblem := result.Outcome != lifecycle.Confirmed && result.Outcome != lifecycle.Held
		syncHasProblem := last.PollResult == polledFailed || last.Refusal != nil || last.Wait != nil
		if repairHasProblem || !syncHasProblem {
			last.Time = state.Now()
			last.Outcome = result.Outcome
			last.Error = errorText(result.Err)
			last.PollResult = ""
			published = new(*last)
		}
	}
	a.saveRecord()
	a.publishStatus(published)
	// The fleet must not wait for the next sync, which may be a day away.
	if hasDrift := len(last.Drift) > 0; result.Outcome == lifecycle.Degraded || hasDrift != hadDrift {
		a.fleet.report(ctx)
	}
}

// saveRecord saves the record of the last sync for `perch status`. A lasting failure is logged once.
func (a *Agent) saveRecord() {
	// Stand-ins and the health of the Pods are recorded independently of syncs.
	a.record.last.StandIns = a.Store.LastSync().StandIns
	a.record.last.Pods = a.Store.LastSync().Pods
	a.record.last.SavedEdits = a.Rollout.Edits().ListRecentCopies()
	err := errors.Join(a.Store.SaveLastSync(a.record.last), a.Store.SaveProgress(state.Progress{}))
	if err != nil && !a.logged.hasSaveFailed {
		a.Log.WithError(err).Warn("failed to record the sync")
	}
	a.settings.Faults.Record(stateFault, err)
	a.logged.hasSaveFailed = err != nil
}

// clearProgress removes the recorded step of a change that is no longer running.
func (a *Agent) clearProgress() {
	a.Store.SaveProgress(state.Progress{}) //nolint:errcheck // The record is advisory, and saveRecord reports a lasting error.
}

// summary returns the value of state.LastSync.PollResult.
func (f fetchResult) summary() string {
	switch {
	case !f.isComplete:
		return ""
	case f.isRefused:
		return polledRefused
	case f.commit == nil:
		return polledFailed
	case f.isNew:
		return polledNew
	default:
		return polledUnchanged
	}
}
