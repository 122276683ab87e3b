package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	// A node at a barrier checks the others less often the longer it has waited, within these bounds.
	minBarrierInterval = 5 * time.Second
	maxBarrierInterval = 30 * time.Second
	// openBarrierTTL is how long an open barrier is not checked again while the node waits for a rollout slot.
	openBarrierTTL = time.Minute
)

// barrierState holds what the agent remembers about the last barrier that it has checked.
type barrierState struct {
	commit         string
	firstCheckedAt time.Time
	// openAt is when the barrier was last found open. It is zero if it was closed at the last check.
	openAt time.Time
	// ignored lists nodes with a released agent that had not reached the barrier when it opened.
	ignored []string
}

// currentPosition returns the node's position for a poll. A node with an unfinished change does not depend on its cluster,
// which may be what needs the fix.
func (a *Agent) currentPosition(req *request) position {
	stored := a.Store.State()
	at := newPosition(stored)
	at.mustProceed = req.skipSlot
	if !req.skipSlot && stored.InProgress == nil {
		at.cluster = a.Fleet
	}
	if stored.Confirmed == nil {
		scan, err := a.Rollout.Dir.Scan()
		at.mayBootstrap = err == nil && !slices.ContainsFunc(scan.Pods(), func(m render.Manifest) bool {
			return controlplane.HasComponent(m.Pod, controlplane.APIServer)
		})
	}
	return at
}

// applyStep applies the revision of a poll, unless a barrier delays it.
func (a *Agent) applyStep(ctx context.Context, req *request, commit PollResult) Result {
	if err := a.checkStep(ctx, req, commit, openBarrierTTL); err != nil {
		return a.fallBackToConfirmed(ctx, req, Result{Outcome: lifecycle.Held, Err: err})
	}
	before := newPosition(a.Store.State()).running
	result := a.applyCommit(ctx, req, commit)
	if commit.step.next == "" {
		return result
	}
	after := newPosition(a.Store.State()).running
	switch hasArrived := after == commit.Revision.Commit && after != before; {
	case hasArrived && result.Outcome == lifecycle.Unchanged:
		result.Err = errors.Join(result.Err, errSuperseded) // There is no change to report before the next step.
	case hasArrived:
		a.hasNextStep = true
	case result.Outcome == lifecycle.Refused, result.Outcome == lifecycle.RolledBack:
		result.Err = fmt.Errorf("%w\n%s", result.Err, commit.step.cancelHint())
	}
	return result
}

// checkStep returns a *rollout.PreflightError if the revision of a poll must wait because of a barrier. It trusts an
// earlier check that found the barrier open within maxAge. Nodes without rollout slots cannot see each other, so they
// apply the steps in order without waiting.
func (a *Agent) checkStep(ctx context.Context, req *request, commit PollResult, maxAge time.Duration) error {
	entry := commit.step.entry
	switch {
	case commit.step.undecided != nil:
		return newUndecidedError(commit.Revision, commit.step.undecided)
	case entry == nil, a.Fleet == nil, req.skipSlot:
		return nil
	case a.barrier.commit != entry.Commit:
		a.barrier = barrierState{commit: entry.Commit, firstCheckedAt: time.Now()}
	}
	if age := time.Since(a.barrier.openAt); age >= 0 && age < maxAge {
		return nil
	}
	a.barrier.openAt = time.Time{}
	holder, ignored, err := a.Fleet.CheckBarrier(ctx, *entry)
	if err != nil {
		return newUndecidedError(commit.Revision, &unreachableError{err})
	}
	if holder != nil {
		interval := min(max(time.Since(a.barrier.firstCheckedAt)/4, minBarrierInterval), maxBarrierInterval)
		reason := entry.DescribeWait(commit.Revision.Commit, *holder)
		return &rollout.PreflightError{Wait: state.Wait{Check: rollout.CheckBarrier, Reason: reason, RetryAt: time.Now().Add(interval)}}
	}
	a.barrier.openAt = time.Now()
	a.barrier.ignored = ignored
	return nil
}

// newUndecidedError returns the wait for a node that cannot tell whether a barrier applies to it.
func newUndecidedError(revision state.Revision, cause error) error {
	wait := state.Wait{Check: rollout.CheckBarrier, RetryAt: time.Now().Add(maxBarrierInterval)}
	advice := "run `perch sync --alone` to proceed anyway"
	if errors.Is(cause, gitsrc.ErrShallowHistory) {
		wait.RetryAt = time.Time{}
		advice = "raise source.limits.fetchBytes, or " + advice
	}
	wait.Reason = fmt.Sprintf("commit %s is waiting because this node cannot tell whether a barrier delays it: %v; %s", revision.ShortCommit(), cause, advice)
	return &rollout.PreflightError{Wait: wait}
}

// barrierWarnings warns for an hour about the nodes that a barrier has not waited for.
func (a *Agent) barrierWarnings() []state.Warning {
	if len(a.barrier.ignored) == 0 || time.Since(a.barrier.openAt) > time.Hour {
		return nil
	}
	return []state.Warning{{Kind: state.WarningCoordination, Message: fmt.Sprintf("the barrier %.12s does not wait for nodes whose perch predates barriers, "+
		"such as %s; upgrade perch on them", a.barrier.commit, strings.Join(a.barrier.ignored, ", "))}}
}

// Neighbors reports what the other nodes of the cluster run. It is implemented by fleet.Cluster.
type Neighbors interface {
	CheckBarrier(ctx context.Context, barrier rule.Barrier) (holder *rule.Node, ignored []string, err error)
	IsAnyRunning(ctx context.Context, commits []string) (bool, error)
	SampleCommits(ctx context.Context) ([]string, error)
	ReadVersions(ctx context.Context, maxAge time.Duration) ([]guard.ClusterNode, error)
}
