package agent

import (
	"errors"
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/route"
	"github.com/perch-gitops/perch/sync/state"
)

// OutcomeOf returns the outcome of a sync whose poll failed with err.
func OutcomeOf(err error) lifecycle.Outcome {
	if isRefusedByPoll(err) {
		return lifecycle.Refused
	}
	if isJoinWait(err) {
		return lifecycle.Held
	}
	return lifecycle.Failed
}

// isRefusedByPoll reports whether the node refuses a commit, or a hop on its route, before the preflight checks.
func isRefusedByPoll(err error) bool {
	return isRefusedBySource(err) || errors.As(err, new(*hopError)) || errors.As(err, new(*route.SkipError))
}

// isRefusedBySource reports whether source.url offered a commit that this node does not accept.
func isRefusedBySource(err error) bool { return errors.As(primaryError(err), new(*gitsrc.Refusal)) }

// isRefUnusable reports whether source.url responded, but the ref is missing, too large or corrupt. Polls do not back
// off in that case: a fix must be found quickly, and the unusable commit is not downloaded again.
func isRefUnusable(err error) bool {
	err = primaryError(err)
	return errors.Is(err, gitsrc.ErrNoRef) || errors.Is(err, gitsrc.ErrCorrupt) || errors.As(err, new(*gitsrc.LimitError))
}

// primaryError returns the first of several joined errors. For a fetch with mirrors, that is the error of source.url.
func primaryError(err error) error {
	var joined interface{ Unwrap() []error }
	if errors.As(err, &joined) {
		return primaryError(joined.Unwrap()[0])
	}
	return err
}

// refusalOfSync returns why the commit of a sync was refused. It returns nil if the commit runs or waits, or if the
// sync had no commit.
func refusalOfSync(result Result, last state.LastSync) *state.Refusal {
	if result.Err == nil {
		return nil
	}
	refusal := refusalOfError(result.Err)
	isUnusable := last.Newest != nil && last.Newest.Commit == last.Commit && last.Newest.UnusableReason != ""
	switch {
	case refusal != nil:
	case isUnusable:
		refusal = &state.Refusal{Reason: state.ReasonContent}
	case result.Outcome == lifecycle.Refused:
		refusal = &state.Refusal{Reason: state.ReasonRolledBack}
	default:
		return nil
	}
	if refusal.Commit == "" {
		refusal.Commit = last.Commit
	}
	return refusal
}

// refusalOfError returns the refusal that an error represents, or nil.
func refusalOfError(err error) *state.Refusal {
	var (
		sourceErr *gitsrc.Refusal
		guardErr  *guard.Error
		preflight *rollout.PreflightError
		reason    string
	)
	switch primary := primaryError(err); {
	case errors.As(err, &sourceErr):
		return &state.Refusal{Reason: sourceErr.Reason, Commit: sourceErr.Commit}
	case errors.As(err, new(*gitsrc.LimitError)):
		reason = state.ReasonLimit
	case errors.Is(primary, gitsrc.ErrCorrupt):
		reason = state.ReasonCorrupt
	case errors.Is(primary, gitsrc.ErrNoRef):
		reason = state.ReasonNoRef
	case errors.As(err, new(*rule.RefusedError)):
		reason = state.ReasonBlockedElsewhere
	case errors.As(err, &guardErr):
		first := guardErr.Objections[0].Rule
		return &state.Refusal{Reason: state.ReasonGuard + first.Code(), Rule: first.Name}
	case errors.As(err, new(*images.UnavailableError)):
		reason = state.ReasonImage
	case !errors.As(err, &preflight):
		return nil
	case preflight.Check == lifecycle.CheckImages:
		reason = state.ReasonImage
	case preflight.Check == lifecycle.CheckRehearsal && preflight.Refusal != nil:
		reason = state.ReasonRehearsal
	case preflight.Check == lifecycle.CheckSecrets:
		reason = state.ReasonSecret
	case preflight.Check == lifecycle.CheckStandIn && preflight.Refusal != nil:
		reason = state.ReasonContent
	default:
		return nil
	}
	return &state.Refusal{Reason: reason}
}

// renderError reports that a commit cannot be rendered for this node.
type renderError struct {
	commit string
	cause  error
}

func (e *renderError) Error() string {
	return fmt.Sprintf("commit %s: %v\nnothing was changed on this node%s", e.commit, e.cause, renderErrorHint(e.cause))
}

func (e *renderError) Unwrap() error { return e.cause }

// maxRefusalCauseBytes limits a cause, which is published on the Node.
const maxRefusalCauseBytes = 200

// describeRefusalCause returns the first cause of a refusal in one line, without the commit and the advice.
func describeRefusalCause(err error) string {
	cause := err.Error()
	if failure, ok := errors.AsType[*catchUpError](err); ok {
		cause = failure.cause
	} else if failure, ok := errors.AsType[*route.BlockedError](err); ok {
		cause = failure.Summary()
	} else if failure, ok := errors.AsType[*route.SkipError](err); ok {
		cause = failure.Summary()
	} else if failure, ok := errors.AsType[*renderError](err); ok {
		cause = failure.cause.Error()
	} else if failure, ok := errors.AsType[*gitsrc.Refusal](err); ok {
		cause = failure.Text
	} else if failure, ok := errors.AsType[*guard.Error](err); ok {
		cause = failure.Objections[0].String()
	} else if failure, ok := errors.AsType[*images.UnavailableError](err); ok {
		cause = failure.Error()
	}
	cause, _, _ = strings.Cut(cause, "\n")
	return sanitize.Message(cause, maxRefusalCauseBytes)
}
