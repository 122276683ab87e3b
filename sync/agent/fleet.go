package agent

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// shutdownReportTimeout limits how long a cluster that does not respond delays the agent's shutdown.
const shutdownReportTimeout = 2 * time.Second

// Fleet grants rollout slots and publishes the node's status to other nodes. It is implemented by fleet.Cluster.
type Fleet interface {
	Neighbors
	Acquire(ctx context.Context, current status.Node, changesEtcd bool) error
	AcquireForRestart(ctx context.Context, current status.Node, restartsEtcd, honorsPause bool) error
	CheckFix(ctx context.Context, current status.Node) error
	SyncStatus(ctx context.Context, current status.Node) (retryAfter time.Duration)
	ReportShutdown(ctx context.Context) error
	MayHoldSlot() bool
}

// statusWithDesired returns the node's status with a desired revision that may not be recorded yet.
func (a *Agent) statusWithDesired(desired state.Revision) status.Node {
	current := a.fleetStatus()
	current.Desired = &desired.Origin
	current.Place = &desired.Place
	current.LaterCommits = desired.LaterCommits
	current.ReleasedStep = desired.ReleasedStep
	current.HasOwnRoute = desired.HasOwnRoute
	return current
}

// acquireSlot requests a rollout slot for a revision.
func (a *Agent) acquireSlot(ctx context.Context, desired state.Revision, changesEtcd bool) error {
	current := a.statusWithDesired(desired)
	current.Wait = &state.Wait{Check: lifecycle.CheckSlot}
	err := a.Fleet.Acquire(ctx, current, changesEtcd)
	if retry, ok := errors.AsType[*rule.RetryAfterError](err); ok {
		return &rollout.PreflightError{Wait: state.Wait{Check: lifecycle.CheckSlot, Reason: retry.Reason, RetryAt: time.Now().Add(retry.After)}}
	}
	return err
}

// checkBlockedByFleet returns an error if another node has blocked a revision that is meant to fix this node. A
// backoff on another node does not count, because this node is already down.
func (a *Agent) checkBlockedByFleet(ctx context.Context, desired state.Revision) error {
	err := a.Fleet.CheckFix(ctx, a.statusWithDesired(desired))
	if !a.nextFleetReport.IsZero() { // The fix takes minutes, and later groups wait only for nodes that have reported.
		a.reportToFleet(ctx)
	}
	if errors.As(err, new(*rule.RetryAfterError)) {
		return nil
	}
	return err
}

// reportToFleet publishes the node's status to the fleet, and releases its slot if the change has finished.
func (a *Agent) reportToFleet(ctx context.Context) {
	if a.Fleet == nil || ctx.Err() != nil {
		return
	}
	a.nextFleetReport = time.Time{}
	if retryAfter := a.Fleet.SyncStatus(ctx, a.fleetStatus()); retryAfter > 0 {
		a.nextFleetReport = time.Now().Add(retryAfter)
	}
}

// reportShutdown tells the fleet that the Pods are no longer watched, so that the agent's silence is not taken for health.
func (a *Agent) reportShutdown(ctx context.Context) {
	if a.Fleet == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownReportTimeout)
	defer cancel()
	if err := a.Fleet.ReportShutdown(ctx); err != nil {
		a.Log.WithError(err).Debug("failed to report the shutdown to the cluster")
	}
}

// retryFleetReport repeats a report that has failed, once that is due.
func (a *Agent) retryFleetReport(ctx context.Context) {
	dueAt := a.nextFleetReport
	if !isDue(dueAt) {
		return
	}
	a.reportToFleet(ctx)
	if ctx.Err() != nil {
		a.nextFleetReport = dueAt
	}
}

// publishRollback reports a rollback to the fleet in the background, until stop is called. A rollback takes minutes,
// and other nodes may be about to begin the same revision.
//
// stop lets a request finish, because the API server could apply an abandoned one after the report of the result.
func (a *Agent) publishRollback(ctx context.Context) (stop func()) {
	fleet, current := a.Fleet, a.fleetStatus()
	retryCtx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for retryAfter := fleet.SyncStatus(ctx, current); retryAfter > 0 && wait.Sleep(retryCtx, retryAfter); {
			retryAfter = fleet.SyncStatus(ctx, current)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// FlushStatus retries an unsent report until the fleet has it or ctx is done, and reports whether it succeeded.
// `perch once` calls it before it exits, because other nodes may be waiting for this node's status or slot.
func (a *Agent) FlushStatus(ctx context.Context, outcome lifecycle.Outcome) bool {
	if a.nextFleetReport.IsZero() {
		return true
	}
	if result := (Result{Outcome: outcome}); !result.isFinished() && !a.Fleet.MayHoldSlot() {
		return true
	}
	a.Log.Info("reporting the result to the cluster before exiting")
	for !a.nextFleetReport.IsZero() {
		if !wait.Sleep(ctx, time.Until(a.nextFleetReport)) {
			return false
		}
		a.reportToFleet(ctx)
	}
	return true
}
