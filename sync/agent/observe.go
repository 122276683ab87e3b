package agent

import (
	"errors"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// Status is where the node stands. Not safe for concurrent use.
func (a *Agent) Status() status.Node {
	now := status.Of(a.History.State(), a.History.Holds(), new(a.History.LastSync()))
	now.Name, now.Agent, now.Place = a.Node.Name, true, a.place
	now.Judge(a.Checks)
	return now
}

// publish publishes the node's status. It includes the sync that has just ended, even one that was cancelled and is not recorded.
func (a *Agent) publish(synced *state.LastSync) {
	if a.Publish == nil {
		return
	}
	now := a.Status()
	if synced != nil {
		now.LastSync = synced
	}
	a.Publish(now, synced != nil)
}

// Stepped publishes the status after a step of a change; see rollout.Rollout.Progress.
func (a *Agent) Stepped() { a.publish(nil) }

// polled is the result of this sync's poll.
func (a *Agent) polled() string {
	switch {
	case !a.asked:
		return ""
	case a.refused:
		return "refused"
	case a.fetched == nil:
		return "failed"
	case a.isNew:
		return "new"
	}
	return "unchanged"
}

// refusal returns why this sync's commit is refused. It is nil if the commit runs or waits, or if there was none.
func (a *Agent) refusal(outcome lifecycle.Outcome, err error) *state.Refusal {
	if err == nil {
		return nil
	}
	refusal := refusalOf(err)
	newest := a.last.Newest
	switch {
	case refusal != nil:
	case newest != nil && newest.Commit == a.last.Commit && newest.Unusable != "":
		refusal = &state.Refusal{Reason: state.ReasonContent}
	case outcome == lifecycle.Refused:
		refusal = &state.Refusal{Reason: state.ReasonRolledBack}
	default:
		return nil
	}
	if refusal.Commit == "" {
		refusal.Commit = a.last.Commit
	}
	return refusal
}

// refusalOf returns the reason that an error gives for a refusal, or nil.
func refusalOf(err error) *state.Refusal {
	var ofGit *gitsrc.Refusal
	var objections *guard.Error
	var no *rollout.No
	reason := ""
	switch first := ofFirst(err); {
	case errors.As(err, &ofGit):
		return &state.Refusal{Reason: ofGit.Reason, Commit: ofGit.Commit}
	case errors.As(err, new(*gitsrc.LimitError)):
		reason = state.ReasonLimit
	case errors.Is(first, gitsrc.ErrCorrupt):
		reason = state.ReasonCorrupt
	case errors.Is(first, gitsrc.ErrNoRef):
		reason = state.ReasonNoRef
	case errors.As(err, new(*rule.Refused)):
		reason = state.ReasonElsewhere
	case errors.As(err, &objections):
		reason = state.ReasonGuard + string(objections.Objections[0].Guard)
	case errors.As(err, new(*images.UnavailableError)), errors.As(err, &no) && no.For == rollout.ForImages:
		reason = state.ReasonImage
	case no != nil && no.For == rollout.ForSecrets:
		reason = state.ReasonSecret
	case no != nil && no.For == rollout.ForStandIn && no.Refuses != nil:
		reason = state.ReasonContent
	default:
		return nil
	}
	return &state.Refusal{Reason: reason}
}
