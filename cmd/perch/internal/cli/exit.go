package cli

import (
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// These are the exit codes of perch. Scripts depend on them, so they must not change.
const (
	// ExitOK means that the command succeeded or had nothing to do.
	ExitOK = 0
	// ExitFailed means that the node is unchanged, or that the next sync resumes the change.
	ExitFailed = 1
	// ExitUsage means that the command line or the agent configuration is invalid.
	ExitUsage = 2
	// exitRolledBack means that the change was rolled back.
	exitRolledBack = 3
	// ExitRefused means that the change was refused or has to wait.
	ExitRefused = 4
	// ExitDegraded means that the node has not recovered from a failed change.
	ExitDegraded = 5
	// ExitChanges means that plan or diff found changes.
	ExitChanges = 6
)

// ExitError is an error that determines the exit code of the process.
type ExitError struct {
	Code int
	// Err is nil if the error has already been reported.
	Err error
}

func (e *ExitError) Error() string {
	if e.Err == nil {
		return ""
	}
	return e.Err.Error()
}

func (e *ExitError) Unwrap() error { return e.Err }

// WrapFailure wraps err in an ExitError with the code ExitFailed. It returns nil if err is nil.
func WrapFailure(err error) error { return WithExitCode(ExitFailed, err) }

// WithExitCode wraps err in an ExitError with the given code. It returns nil if err is nil.
func WithExitCode(code int, err error) error {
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
