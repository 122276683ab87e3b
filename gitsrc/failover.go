package gitsrc

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/lists"
)

// tryEndpoints tries the endpoints in order until one provides an acceptable commit. It always starts with the primary,
// which may be the only one that has a fix: mirrors lag and may have stopped syncing. An unacceptable commit on one
// server must not prevent the node from fetching a good one from another. The Fallback of the returned commit holds the
// errors of the preceding endpoints.
func (s *Source) tryEndpoints(ctx context.Context, try func(*endpoint) (*Commit, error)) (*Commit, error) {
	errs := make([]error, len(s.endpoints))
	for _, i := range s.endpointOrder() {
		from := s.endpoints[i]
		if from.isSlow() && slices.ContainsFunc(errs, isRefusal) {
			// Another server has already responded, and one that is probably down will not change the result.
			errs[i] = from.lastErr
			continue
		}
		if err := from.checkRetryAfter(); err != nil {
			errs[i] = s.wrapFetchError(from, err)
			continue
		}
		start := time.Now()
		c, err := try(from)
		if err == nil {
			from.lastErr = nil
			from.slowUntil = time.Time{}
			c.Fallback = s.joinPrecedingErrors(i)
			return c, nil
		}
		errs[i] = s.wrapFetchError(from, err)
		if ctx.Err() != nil || errors.Is(err, ErrDamagedCache) {
			// This server is not at fault, and trying the next one would not help.
			break
		}
		from.lastErr = errs[i]
		from.recordFailure(err, time.Since(start), min(time.Second, s.cfg.Timeout/10))
	}
	return nil, joinErrors(errs)
}

// endpointOrder returns the indexes of the endpoints in configuration order, with slow endpoints last.
func (s *Source) endpointOrder() (order []int) {
	var slow []int
	for i, e := range s.endpoints {
		if e.isSlow() {
			slow = append(slow, i)
		} else {
			order = append(order, i)
		}
	}
	return append(order, slow...)
}

// joinPrecedingErrors returns the last errors of the endpoints before index i, or nil if i is the primary.
func (s *Source) joinPrecedingErrors(i int) error {
	errs := lists.Map(s.endpoints[:i], func(e *endpoint) error { return e.lastErr })
	return joinErrors(errs)
}

// AskAnew resets the backoff state, so that the next Fetch tries all servers in order, including slow ones, and retries
// unusable downloads. Call it when an operator requests a sync, because the operator may have fixed the problem. A
// server's Retry-After period is still honored.
func (s *Source) AskAnew() {
	for _, e := range s.endpoints {
		e.slowUntil = time.Time{}
		e.backoff.retryAt = time.Time{}
		e.missingRefErr = nil
	}
}

func isRefusal(err error) bool { return errors.As(err, new(*Refusal)) }

// joinErrors combines the non-nil errors into a single-line error. It returns nil if there are none.
func joinErrors(errs []error) error {
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if len(errs) == 0 {
		return nil
	}
	return &joinedError{errs}
}

type joinedError struct{ errs []error }

func (e *joinedError) Error() string {
	return strings.ReplaceAll(errors.Join(e.errs...).Error(), "\n", "; ")
}

func (e *joinedError) Unwrap() []error { return e.errs }
