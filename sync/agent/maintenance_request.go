package agent

import (
	"context"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/control"
)

// maintenanceRequest lives only as long as its command, so that a command that is killed leaves nothing behind.
type maintenanceRequest struct {
	control.MaintenanceRequest
	// withdrawn is closed when the command stops waiting.
	withdrawn <-chan struct{}
	// hasNews receives a value when waitReason changes, or the request is answered.
	hasNews chan struct{}
	// retryAt belongs to the agent's loop.
	retryAt time.Time

	// mutex guards the rest. The loop holds it while it grants the request, which therefore cannot be withdrawn meanwhile.
	mutex      sync.Mutex
	waitReason string
	isDone     bool
	result     control.CommandResult
	err        error
}

// AwaitMaintenance returns once the node is held for a maintenance, or the request is refused, or ctx is done. In the last case, the
// node stays as it was. It calls wake, which must start a sync, and then onWait with each new reason to wait.
func (r *Requests) AwaitMaintenance(ctx context.Context, request control.MaintenanceRequest, wake func(), onWait func(reason string)) (control.CommandResult, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	pending := &maintenanceRequest{MaintenanceRequest: request, withdrawn: ctx.Done(), hasNews: make(chan struct{}, 1)}
	if !r.swapMaintenance(nil, pending) {
		return control.CommandResult{}, &control.ConflictError{Reason: "nothing was changed: another `perch hold --slot` is waiting on this node"}
	}
	defer r.swapMaintenance(pending, nil)
	wake()
	for reported := ""; ; {
		select {
		case <-ctx.Done():
			pending.answer(func() (control.CommandResult, error) { return control.CommandResult{}, context.Cause(ctx) })
		case <-pending.hasNews:
		}
		reason, isDone := pending.read()
		if isDone {
			return pending.result, pending.err
		}
		if reason != reported {
			reported = reason
			onWait(reason)
		}
	}
}

// swapMaintenance replaces the waiting request if it is the expected one, and reports whether it was.
func (r *Requests) swapMaintenance(expected, next *maintenanceRequest) bool {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if r.maintenance != expected {
		return false
	}
	r.maintenance = next
	return true
}

// pendingMaintenance returns the request that has no answer yet, or nil.
func (r *Requests) pendingMaintenance() *maintenanceRequest {
	r.mutex.Lock()
	pending := r.maintenance
	r.mutex.Unlock()
	if pending == nil {
		return nil
	}
	if _, isDone := pending.read(); isDone {
		return nil
	}
	return pending
}

func (m *maintenanceRequest) read() (waitReason string, isDone bool) {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	return m.waitReason, m.isDone
}

// answer ends the request with the result of a function, which it does not call if the request has ended already.
func (m *maintenanceRequest) answer(conclude func() (control.CommandResult, error)) {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	if !m.isDone {
		m.result, m.err = conclude()
		m.isDone = true
		wait.Wake(m.hasNews)
	}
}

func (m *maintenanceRequest) delay(reason string, retryAt time.Time) {
	m.retryAt = retryAt
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.waitReason = reason
	wait.Wake(m.hasNews)
}
