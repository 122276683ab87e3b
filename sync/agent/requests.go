package agent

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// request holds the options of one call of Reconcile.
type request struct {
	trigger           Trigger
	retryImages       bool // retryImages ends the backoff of failed image pulls.
	skipSlot          bool // skipSlot changes the node without waiting for other nodes.
	isNewWorker       bool // isNewWorker is true if skipSlot is set only because the node has never reached its cluster.
	forceRepair       bool // forceRepair repairs all drift, including manual upgrades.
	isOperatorWaiting bool // isOperatorWaiting is true if an operator has just pinned a revision.
	isPolling         bool // isPolling is true for a drift repair during a poll, which occupies the Poller.

	// retryPinAt is when the pinned revision should be tried again, or zero if it is not waiting.
	retryPinAt time.Time
	// repair is the result of the last drift repair that has changed the node during the poll of the current attempt.
	repair Result

	// supersede cancels the current attempt.
	supersede context.CancelCauseFunc
}

// Requests passes operator commands to the goroutine that reconciles. It is safe for concurrent use, and its zero value
// is ready to use.
//
// Holds and retries are not passed here. They are read from disk at each decision, so they take effect as soon as they
// are written. A hold neither waits for a change in progress nor stops it.
type Requests struct {
	mutex   sync.Mutex
	pending request
	// steps holds the steps that RecheckHolds cancels. One may run during the poll of another.
	steps []cancelableStep
	// maintenance is the request whose command is waiting, or nil.
	maintenance *maintenanceRequest
}

type cancelableStep struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// RecheckHolds interrupts the sync in progress, which restarts with the revision that is pinned now.
func (r *Requests) RecheckHolds() {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.pending.isOperatorWaiting = true
	for _, step := range r.steps {
		step.cancel(errSuperseded)
	}
}

// RetryImages makes the next sync pull missing images without waiting for their backoff.
func (r *Requests) RetryImages() {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.pending.retryImages = true
}

// SkipSlot makes the next sync proceed without a rollout slot. It also ends a wait for the API servers of other nodes.
func (r *Requests) SkipSlot() {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.pending.skipSlot = true
}

// ForceDriftRepair makes the next sync repair all drift, including manual upgrades of the control plane.
func (r *Requests) ForceDriftRepair() {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.pending.forceRepair = true
}

// take moves the pending commands into req, and reports whether RecheckHolds was called.
func (r *Requests) take(req *request) bool {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	pending := r.pending
	r.pending = request{}
	req.retryImages = pending.retryImages
	req.skipSlot = req.skipSlot || pending.skipSlot
	req.forceRepair = req.forceRepair || pending.forceRepair
	req.isOperatorWaiting = req.isOperatorWaiting || pending.isOperatorWaiting
	return pending.isOperatorWaiting
}

// isSkipSlotPending reports whether SkipSlot was called since the last call of take.
func (r *Requests) isSkipSlotPending() bool {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	return r.pending.skipSlot
}

// withCancel returns a context that RecheckHolds cancels with errSuperseded.
func (r *Requests) withCancel(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.steps = slices.DeleteFunc(r.steps, func(step cancelableStep) bool { return step.ctx.Err() != nil })
	r.steps = append(r.steps, cancelableStep{ctx, cancel})
	if r.pending.isOperatorWaiting {
		cancel(errSuperseded)
	}
	return ctx, cancel
}

// isSuperseded reports whether ctx was canceled because its target is outdated.
func isSuperseded(ctx context.Context) bool { return errors.Is(context.Cause(ctx), errSuperseded) }
