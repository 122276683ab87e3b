package gitsrc

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"syscall"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/gitsrc/pack"
	"github.com/perch-gitops/perch/gitsrc/remote"
	"github.com/perch-gitops/perch/internal/sanitize"
)

// ErrDamagedCache indicates that the cache cannot be read, for example because it was corrupted by a power failure or
// removed. The next Fetch clones it again, so a caller that gets this error from Commit.FS should call Fetch and start
// over. For a commit of a Repository, it indicates that the clone is unreadable or is missing objects.
var ErrDamagedCache = errors.New("git cache is damaged and will be cloned again on the next fetch")

// ErrCorrupt indicates that a server sent an invalid or incomplete repository.
var ErrCorrupt = pack.ErrCorrupt

// ErrNoRef indicates that the branch or tag does not exist in the repository.
var ErrNoRef = errors.New("ref not found in repository")

// IsCredentialRejected reports whether a fetch has failed because the server does not accept the credential, or needs one.
func IsCredentialRejected(err error) bool {
	if status, ok := errors.AsType[*remote.StatusError](err); ok {
		// A server that asks for a later retry is limiting the rate.
		return status.Code == http.StatusUnauthorized || (status.Code == http.StatusForbidden && status.RetryAfter == 0)
	}
	return errors.Is(err, remote.ErrAuthFailed) || errors.As(err, new(*access.AppRejectedError))
}

// refNotFoundError matches ErrNoRef. Its message lists the refs that do exist.
type refNotFoundError struct{ text string }

func (e *refNotFoundError) Error() string        { return e.text }
func (e *refNotFoundError) Is(target error) bool { return target == ErrNoRef }

// damagedCacheError matches ErrDamagedCache and wraps the cause.
type damagedCacheError struct{ err error }

func (e *damagedCacheError) Error() string        { return ErrDamagedCache.Error() + ": " + e.err.Error() }
func (e *damagedCacheError) Is(target error) bool { return target == ErrDamagedCache }
func (e *damagedCacheError) Unwrap() error        { return e.err }

// unreadableRepositoryError matches ErrDamagedCache for a user's own repository, which perch cannot repair by fetching.
type unreadableRepositoryError struct{ err error }

func (e *unreadableRepositoryError) Error() string {
	if errors.Is(e.err, plumbing.ErrObjectNotFound) {
		return e.err.Error() + "; partial clones (--filter) omit objects: " +
			"run git fetch --refetch --no-filter, or clone without a filter in the pipeline"
	}
	return e.err.Error()
}
func (e *unreadableRepositoryError) Is(target error) bool { return target == ErrDamagedCache }
func (e *unreadableRepositoryError) Unwrap() error        { return e.err }

// wrapDamaged marks err as ErrDamagedCache, unless it is a resource or permission error that would affect a new cache
// as well.
func wrapDamaged(err error) error {
	if errors.Is(err, ErrDamagedCache) || isResourceError(err) {
		return err
	}
	return &damagedCacheError{err}
}

// isResourceError reports whether the machine lacks a resource or a permission.
func isResourceError(err error) bool {
	causes := []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.EACCES, syscall.EPERM}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// malformedTreeError reports a directory that cannot be parsed.
type malformedTreeError struct {
	dir string
	err error
}

func (e *malformedTreeError) Error() string { return fmt.Sprintf("directory %q: %v", e.dir, e.err) }

// recoverPanic converts a panic in go-git into an error, so that malicious or corrupt data cannot crash the agent. It
// must be called with defer.
func recoverPanic(err *error) {
	if r := recover(); r != nil {
		*err = newPanicError(r)
	}
}

func newPanicError(r any) error { return fmt.Errorf("git library panicked: %v", r) }

// maxErrorBytes limits the length of error messages, because some servers return entire web pages as errors.
const maxErrorBytes = 2000

// sanitizedError is an error whose message is safe to print: secrets are redacted, control characters are removed and
// the length is limited.
type sanitizedError struct {
	prefix string
	err    error
	redact func(string) string
}

func (e *sanitizedError) Error() string {
	return sanitize.Message(e.redact(e.prefix+e.err.Error()), maxErrorBytes)
}

func (e *sanitizedError) Unwrap() error { return e.err }
