package rollout

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	// budgetSampleInterval is the time between two requests to /readyz while a budget applies, and
	// readinessSampleInterval is that time otherwise.
	budgetSampleInterval    = time.Second
	readinessSampleInterval = 10 * time.Second
	// maxSampleGap caps the time that is counted between two samples, because the machine may have been suspended.
	maxSampleGap = 30 * time.Second
	// budgetSaveInterval is how much of the spent time a crash of the agent can lose.
	budgetSaveInterval = 10 * time.Second
)

// startWatch follows the /readyz of the node's API server while the node is unhealthy. It remembers the failing checks, and
// keeps the only API server from staying unready until the deadline.
type startWatch struct {
	prober clusterchecks.ReadinessProber
	node   Node
	ledger *ledger.Ledger
	change *ledger.Change
	// writeLock guards the change; see waiter.
	writeLock sync.Locker
	// budget is nil if the server has the whole deadline.
	budget *startBudget

	// isLimited is true if the budget applies to the current health check.
	isLimited bool
	// last is the latest readiness that has told something about the server with the stamp lastStamp.
	last      health.Readiness
	lastStamp render.Stamp
	sampledAt time.Time
	// isCounting is true if the last sample has counted against the budget.
	isCounting bool
	unsaved    time.Duration
}

func (ins *installer) newStartWatch(in installation) startWatch {
	return startWatch{
		prober: ins.clusterChecks.Prober(), node: ins.node, ledger: ins.ledger,
		change: in.Change, writeLock: &ins.waiter.writeLock, budget: ins.newStartBudget(in),
	}
}

// beginCheck prepares a health check. The budget applies if the change has written its API server, and could take that back.
func (w *startWatch) beginCheck(want *health.DesiredState, canRollBack bool) {
	server := manifestset.FindAPIServer(want.Running)
	isWritten := server != nil && server.Stamp.Attempt > w.change.Attempt
	w.isLimited = w.budget != nil && isWritten && canRollBack && !w.change.ServerStart.HasWholeDeadline
	if !w.isLimited {
		return
	}
	next := want.OnAPIServerReady
	want.OnAPIServerReady = func() {
		w.grantWholeDeadline()
		if next != nil {
			next()
		}
	}
}

func (w *startWatch) grantWholeDeadline() {
	w.writeLock.Lock()
	defer w.writeLock.Unlock()
	w.change.ServerStart.HasWholeDeadline = true
	w.isLimited = false
}

// sampleStart is called while the node is unhealthy, with the Pods of the health check and those in the manifest directory.
// It returns an UnhealthyError once the budget is spent.
func (w *startWatch) sampleStart(ctx context.Context, running, installed render.Manifests, isEtcdDown bool) error {
	server := manifestset.FindAPIServer(running)
	interval := readinessSampleInterval
	if w.isLimited {
		interval = budgetSampleInterval
	}
	if server == nil || time.Since(w.sampledAt) < interval {
		return nil
	}
	readiness := w.sample(ctx, *server)
	previous, wasCounting := w.sampledAt, w.isCounting
	w.sampledAt = time.Now()
	w.isCounting = w.isLimited && !isEtcdDown && w.budget.isSpentBy(readiness) && w.arePrerequisitesHealthy(ctx, installed)
	if !w.isCounting || !wasCounting {
		return nil
	}
	w.spend(readiness.Sandbox, min(w.sampledAt.Sub(previous), maxSampleGap))
	if w.change.ServerStart.Unready < w.budget.limit {
		return nil
	}
	if w.prober.MayHaveReadyPeer(ctx, running) {
		w.grantWholeDeadline()
		return nil
	}
	// The other nodes may have taken seconds to time out, and a canceled request has shown nothing.
	if !w.budget.isSpentBy(w.sample(ctx, *server)) {
		return nil
	}
	return &health.UnhealthyError{Check: state.CheckStart, Reason: fmt.Sprintf("the only API server was not ready after %s: %s; "+
		"if it is only slow, run `perch retry`, which waits for the whole health.deadline", w.budget.limit.Round(time.Second), describeReadiness(w.last))}
}

func (w *startWatch) sample(ctx context.Context, server render.Manifest) health.Readiness {
	readiness := w.prober.ReadReadiness(ctx, server)
	// A server that keeps restarting answers only at times, and its checks say more than a refused connection.
	hasEarlierChecks := len(w.last.FailedChecks) > 0 && w.lastStamp == server.Stamp
	if readiness.Sandbox != "" && (readiness.Err == nil || !hasEarlierChecks) {
		w.last = readiness
		w.lastStamp = server.Stamp
	}
	return readiness
}

func (w *startWatch) arePrerequisitesHealthy(ctx context.Context, installed render.Manifests) bool {
	unhealthy, err := w.node.UnhealthyPods(ctx, w.budget.selectPrerequisites(w.change.Transaction, installed))
	return err == nil && len(unhealthy) == 0
}

// spend adds to the time that the server has been unready. The time begins again in another sandbox, as after a reboot.
func (w *startWatch) spend(sandbox string, elapsed time.Duration) {
	w.writeLock.Lock()
	defer w.writeLock.Unlock()
	start := &w.change.ServerStart
	if start.Sandbox != sandbox {
		*start = state.ServerStart{Sandbox: sandbox}
	}
	start.Unready += elapsed
	if w.unsaved += elapsed; w.unsaved >= budgetSaveInterval {
		w.unsaved = 0
		_ = w.ledger.SaveChange(w.change) // Without it, the next agent only waits longer.
	}
}

// explain adds the failing checks of /readyz to the result of a health check that has ended for another reason.
func (w *startWatch) explain(ctx context.Context, running render.Manifests, healthErr error) error {
	server := manifestset.FindAPIServer(running)
	unhealthy, isUnhealthy := errors.AsType[*health.UnhealthyError](healthErr)
	if server == nil || !isUnhealthy || unhealthy.Check == state.CheckStart {
		return healthErr
	}
	w.sample(ctx, *server)
	hasListened := !errors.Is(w.last.Err, syscall.ECONNREFUSED) // Otherwise the Pod's status says more.
	if w.last.IsUnready() && w.lastStamp == server.Stamp && hasListened {
		unhealthy.Reason += " (last state of the API server: " + describeReadiness(w.last) + ")"
	}
	return healthErr
}

func describeReadiness(r health.Readiness) string {
	if r.Err != nil {
		return "/readyz lists no checks: " + r.Err.Error()
	}
	return "/readyz fails " + strings.Join(r.FailedChecks, ", ")
}
