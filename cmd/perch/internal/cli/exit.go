package cli

import (
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// The exit codes. Scripts decide by them, so they never change.
const (
	ExitOK         = 0
	ExitFailed     = 1 // the node is unchanged, or the next sync continues its change
	ExitUsage      = 2 // or bad configuration
	exitRolledBack = 3
	ExitRefused    = 4
	ExitDegraded   = 5
	ExitChanges    = 6 // plan and diff
)

// ExitError ends the program with a code. A nil Err has been reported already.
type ExitError struct {
	Code int
	Err  error
}

func (e *ExitError) Error() string {
	if e.Err == nil {
		return ""
	}
	return e.Err.Error()
}

func (e *ExitError) Unwrap() error { return e.Err }

func Failed(err error) error { return Exit(ExitFailed, err) }

// Exit returns nil for a nil error.
func Exit(code int, err error) error {
	if err == nil {
		return nil
	}
	return &ExitError{Code: code, Err: err}
}

// ExitCode returns the exit code for an outcome.
func ExitCode(outcome lifecycle.Outcome) int {
	switch outcome {
	case lifecycle.Unchanged, lifecycle.Confirmed:
		return ExitOK
	case lifecycle.RolledBack:
		return exitRolledBack
	case lifecycle.Refused, lifecycle.Held:
		return ExitRefused
	case lifecycle.Degraded:
		return ExitDegraded
	default:
		return ExitFailed
	}
}
