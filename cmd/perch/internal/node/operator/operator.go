// Package operator lets a command show its plan, ask for approval, and report what it waits for.
package operator

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/control"
)

const (
	pollInterval = 500 * time.Millisecond
	// reportInterval is how long a wait lasts before its reason is reported, and the shortest time between two reports.
	reportInterval = 3 * time.Second
)

// Console is the input and output of a command.
type Console interface {
	// PrintField displays one fact of a plan, unless its text is empty.
	PrintField(label, text string)
	// Reportf displays one or more lines of progress.
	Reportf(format string, args ...any)
	// Confirm returns an error unless the answer to a question is yes.
	Confirm(question string) error
}

// Operator is the person who runs a command.
type Operator struct {
	Console
	// IsDryRun is true if the operator only wants to see the plan.
	IsDryRun bool
}

// Approve reports whether to carry out the plan that has been shown. The error is nil after a dry run.
func (o Operator) Approve(question string) (bool, error) {
	if o.IsDryRun {
		o.Reportf("This was a dry run, and nothing was changed.")
		return false, nil
	}
	err := o.Confirm(question)
	return err == nil, err
}

// Await repeats check until it returns nil or a Permanent error, and reports its other errors as the reason for the wait.
// After the timeout, which is unlimited if zero, it returns the last of them.
func (o Operator) Await(ctx context.Context, timeout time.Duration, check func() error) error {
	started := time.Now()
	reportedAt := started
	var reported string
	for {
		err := check()
		if permanent, ok := errors.AsType[*permanentError](err); ok {
			return permanent.error
		}
		if err == nil || (timeout > 0 && time.Since(started) > timeout) {
			return err
		}
		if err.Error() != reported && time.Since(reportedAt) >= reportInterval && ctx.Err() == nil {
			reported = err.Error()
			reportedAt = time.Now()
			o.Reportf("Waiting: %s.", reported)
		}
		if !wait.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

type permanentError struct{ error }

// Permanent marks an error, which may be nil, as one that ends Await.
func Permanent(err error) error { return &permanentError{err} }

// Refuse returns the *control.ConflictError with which a command declines a request.
func Refuse(format string, args ...any) error {
	return &control.ConflictError{Reason: fmt.Sprintf(format, args...)}
}
