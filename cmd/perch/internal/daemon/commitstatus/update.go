package commitstatus

import (
	"context"
	"slices"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/agentsettings"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// maxOpenCommits is the number of commits that may wait for a result. Older ones are canceled.
const maxOpenCommits = 20

// observation is what one pass knows about the fleet.
type observation struct {
	self fleet.Member
	// fleet has no members if the cluster cannot be read. Only this node's own failures are then known.
	fleet   fleet.Fleet
	history *history
}

// updateStatuses publishes the status of every open commit, newest first. It returns the delay until the next pass, or an
// error of the host.
func (r *Reporter) updateStatuses(ctx context.Context) (time.Duration, error) {
	state, self := r.tracker.snapshot()
	if len(state.Open) == 0 {
		return untilWoken, nil
	}
	isStandby := r.isStandby(ctx, state.IsStandby)
	if isStandby && !state.HasRegressed {
		return untilWoken, nil
	}
	o := observation{self: self, history: openHistory(r.options.GitDir, r.options.Path)}
	o.fleet = r.readFleet(ctx, self, o.history.readFleetFile(state.Head, r.options.Path))
	o.fleet.Repository = agentsettings.NewHistory(ctx, r.options.GitDir, r.options.Path)
	for _, commit := range state.Open {
		if commit.PreviousHead != "" {
			r.tracker.addSkipped(commit.Hash, o.history.listSkipped(ctx, commit.PreviousHead, commit.Hash))
		}
	}
	// Commits that have been observed since the snapshot are left to the next pass.
	latest, _ := r.tracker.snapshot()
	open := latest.Open
	if latest.Head != state.Head {
		return 0, nil
	}

	head := o.judgeCommit(ctx, state.Head)
	if status := NewStatus(head); status != r.lastStatus {
		r.lastStatus = status
		r.changedAt = time.Now()
	}
	hasDeferred := false
	for i, commit := range slices.Backward(open) {
		if isStandby && commit.Hash != state.Head {
			continue
		}
		status, ok := o.selectStatus(ctx, commit.Hash, head, len(open)-i > maxOpenCommits)
		if !ok {
			continue
		}
		isDeferred, err := r.publishStatus(ctx, commit.Hash, status, commit.Hash == state.Head)
		if err != nil {
			return 0, err
		}
		hasDeferred = hasDeferred || isDeferred
	}
	return r.nextPassDelay(o.fleet, hasDeferred), nil
}

// isStandby reports whether enough other nodes post the same statuses. While the cluster cannot be read, the last answer
// stands.
func (r *Reporter) isStandby(ctx context.Context, wasStandby bool) bool {
	if r.options.Cluster == nil {
		return false
	}
	isActive, err := fleet.IsActiveReporter(ctx, *r.options.Cluster)
	if err != nil {
		return wasStandby
	}
	r.tracker.setStandby(!isActive)
	return !isActive
}

// readFleet returns the nodes for which this one reports, or none if they are unknown.
func (r *Reporter) readFleet(ctx context.Context, self fleet.Member, file *nodeselect.Fleet) fleet.Fleet {
	if r.options.Cluster == nil {
		return fleet.Fleet{Members: []fleet.Member{self}}
	}
	f, err := fleet.Inspect(ctx, *r.options.Cluster)
	if err == nil {
		f.Outsiders, err = fleet.FindOutsiders(ctx, *r.options.Cluster, f, file)
	}
	if err != nil {
		// The API server is expected to be away at times, and the agent warns if the cluster rejects it.
		r.log.WithError(err).Debug("failed to read the fleet for commit statuses; retrying")
		return fleet.Fleet{}
	}
	// A host without a Node can only post a status of its own, so the cluster's status names it as not counted.
	for _, o := range f.Outsiders {
		if !o.HasNode {
			f.Skipped = append(f.Skipped, o.Name)
		}
	}
	return f
}

// judgeCommit returns the state of a commit in the fleet. A failure on this node counts even if the cluster does not know
// of it, since the commit may have taken the API server down.
func (o observation) judgeCommit(ctx context.Context, commit string) fleet.Verdict {
	isDescendant := func(other string) bool { return o.history.isDescendant(ctx, other, commit) }
	verdict := fleet.JudgeCommit(o.fleet, commit, isDescendant)
	if verdict.Failure == nil {
		own := fleet.JudgeCommit(fleet.Fleet{Members: []fleet.Member{o.self}, Control: o.fleet.Control}, commit, isDescendant)
		if own.Failure != nil && !own.Failure.IsSettings { // Only the fleet shows whether those belong to this commit.
			return own
		}
	}
	return verdict
}

// selectStatus returns the status to publish for a commit, if there is one. An earlier commit waits for its result while
// head is being rolled out, because head includes it.
func (o observation) selectStatus(ctx context.Context, commit string, head fleet.Verdict, isTooOld bool) (status Status, ok bool) {
	verdict := o.judgeCommit(ctx, commit)
	switch {
	case verdict.Nodes == 0:
		return Status{}, false
	case verdict.Outcome != lifecycle.Held || commit == head.Commit:
		return NewStatus(verdict), true
	case isTooOld || (head.Outcome != lifecycle.Held && verdict.Failure == nil && !o.isBeingApplied(commit)):
		return newSupersededStatus(verdict, head), true
	}
	return Status{}, false
}

// isBeingApplied reports whether a node holds a rollout slot for a commit.
func (o observation) isBeingApplied(commit string) bool {
	return slices.ContainsFunc(o.fleet.Slots, func(s rule.Slot) bool {
		return s.Holder != "" && s.Commit == commit && !o.fleet.DeletedHolders[s.Holder]
	})
}

// publishStatus publishes a status, and closes its commit if the status is final. A failure of the newest commit is not,
// because the commit may be retried.
func (r *Reporter) publishStatus(ctx context.Context, commit string, status Status, isNewest bool) (isDeferred bool, err error) {
	isDeferred, err = r.publisher.Publish(ctx, commit, status, isNewest)
	if isNewest && (err == nil || isRejected(err)) {
		r.rejection = err
	}
	// A commit that was removed by a force push must not hold up the others.
	isGone := !isNewest && asResponseError(err).isMissing
	if isRejected(err) || isGone {
		r.log.WithError(err).Warn("failed to post a commit status; dropping it")
		r.options.OnResult(notify.Dropped)
	} else if err != nil {
		return false, err
	}
	if status.State == Success || !isNewest {
		r.tracker.close(commit)
		r.publisher.forget(commit)
		return false, nil
	}
	return isDeferred, nil
}

// nextPassDelay returns the time until the fleet is read again. It grows with the time since the last progress.
func (r *Reporter) nextPassDelay(f fleet.Fleet, hasDeferred bool) time.Duration {
	state, _ := r.tracker.snapshot()
	if len(state.Open) == 0 || (r.options.Cluster == nil && !hasDeferred) {
		return untilWoken
	}
	return max(f.PollInterval(), min(time.Since(r.changedAt)/8, maxPollInterval))
}
