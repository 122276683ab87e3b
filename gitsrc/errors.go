package gitsrc

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/perch-gitops/perch/gitsrc/pack"
	"github.com/perch-gitops/perch/internal/sanitize"
)

// ErrDamagedCache says that the cache cannot be read: a power cut tore it, or
// somebody removed it. The next Fetch clones it again, so a caller that meets
// it while reading a Commit's FS calls Fetch and starts over. For a commit of a
// Repository it says that the clone cannot be read, or lacks objects.
var ErrDamagedCache = errors.New("git cache is damaged; the next fetch clones it again")

// ErrCorrupt says that a server sent an invalid repository, or an incomplete one.
var ErrCorrupt = pack.ErrCorrupt

// ErrNoRef says that the repository has no such branch or tag.
var ErrNoRef = errors.New("the repository has no such ref")

// noRefError is ErrNoRef with the refs that exist.
type noRefError struct{ text string }

func (e *noRefError) Error() string        { return e.text }
func (e *noRefError) Is(target error) bool { return target == ErrNoRef }

// damageError is ErrDamagedCache with its cause.
type damageError struct{ err error }

func (e *damageError) Error() string        { return ErrDamagedCache.Error() + ": " + e.err.Error() }
func (e *damageError) Is(target error) bool { return target == ErrDamagedCache }
func (e *damageError) Unwrap() error        { return e.err }

// unreadableError is ErrDamagedCache for somebody's repository, which no fetch of ours mends.
type unreadableError struct{ err error }

func (e *unreadableError) Error() string {
	if errors.Is(e.err, plumbing.ErrObjectNotFound) {
		return e.err.Error() + "; a clone made with --filter lacks such objects: run git fetch --refetch --no-filter, or have the pipeline clone without a filter"
	}
	return e.err.Error()
}
func (e *unreadableError) Is(target error) bool { return target == ErrDamagedCache }
func (e *unreadableError) Unwrap() error        { return e.err }

// damaged marks err as ErrDamagedCache, unless it is this machine's and would hit a new cache as well.
func damaged(err error) error {
	for _, other := range []error{ErrDamagedCache, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.EACCES, syscall.EPERM} {
		if errors.Is(err, other) {
			return err
		}
	}
	return &damageError{err}
}

// caught is deferred, and turns a panic in go-git into an error. Hostile or damaged data must not stop the agent.
func caught(err *error) {
	if r := recover(); r != nil {
		*err = errPanic(r)
	}
}

func errPanic(r any) error { return fmt.Errorf("git library panicked on this data: %v", r) }

const maxErrorText = 2000 // bytes; servers put whole web pages into their errors

// shownError is an error whose text is safe to print: no secret, no control
// characters that would confuse a terminal or a log, no endless text.
type shownError struct {
	prefix string
	err    error
	hide   func(string) string
}

func (e *shownError) Error() string {
	return sanitize.Message(e.hide(e.prefix+e.err.Error()), maxErrorText)
}

func (e *shownError) Unwrap() error { return e.err }
