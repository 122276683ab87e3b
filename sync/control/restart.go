package control

import (
	"errors"
	"fmt"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/state"
)

// Restart requests a restart of one Pod or, if pod is empty, of all Pods that perch owns. The request is durable when
// Restart returns, and the agent then carries it out.
func (n Node) Restart(pod, reason string, alone bool) (CommandResult, error) {
	stored, err := state.Read(n.Dir)
	if err != nil {
		return CommandResult{}, err
	}
	if stored.Confirmed == nil {
		return CommandResult{}, &ConflictError{"nothing was changed: perch does not manage any Pod on this node yet"}
	}
	holds := state.ReadHolds(n.Dir, n.HoldFile)
	if holds.Node != nil {
		return CommandResult{}, &ConflictError{fmt.Sprintf("nothing was changed: this node is %s; release it first", holds.Node)}
	}
	request := state.RestartRequest{Alone: alone, Operator: n.Operator, Reason: sanitize.Text(reason, maxReasonBytes), Since: time.Now().UTC()}
	subject := "all Pods that perch manages"
	if pod != "" {
		if pod, err = n.resolvePod(pod); err != nil {
			return CommandResult{}, err
		}
		request.Pods = []string{pod}
		subject = "Pod " + pod
	}
	pending := state.ReadRestartRequest(n.Dir)
	isPending := pending != nil && !pending.IsExpired()
	if isPending && !request.CanMerge(*pending) {
		return CommandResult{}, &ConflictError{"nothing was changed: a restart of other Pods is pending, and --alone would have to apply to both or neither; " +
			"wait for it, or withdraw it with `perch restart --cancel`"}
	}
	if err := state.RequestRestart(n.Dir, request); err != nil {
		return CommandResult{}, fmt.Errorf("%w; nothing was changed", err)
	}
	message := "requested a restart of " + subject
	if isPending {
		message += ", together with the one that was pending"
	}
	message += "; the request expires in an hour; run `perch status` to follow it"
	return CommandResult{Message: message, Holds: holds}, nil
}

// CancelRestart withdraws a restart request that has not started. If it succeeds, that request restarts no Pod.
// Without such a request, it dismisses the expired ones.
func (n Node) CancelRestart() (CommandResult, error) {
	err := state.CancelRestart(n.Dir)
	stored, _ := state.Read(n.Dir) // The state only selects the message.
	isRestarting := stored.InProgress != nil && stored.InProgress.Kind == state.KindRestart && stored.InProgress.IsActive()
	message := "canceled the pending restart"
	switch isNotPending := errors.Is(err, state.ErrRestartNotPending); {
	case isNotPending && isRestarting:
		return CommandResult{}, &ConflictError{"it is too late: the restart has started, and cannot be canceled; run `perch status` to follow it"}
	case isNotPending && state.ReadExpiredRestart(n.Dir) != nil:
		if err := state.DismissExpiredRestart(n.Dir); err != nil {
			return CommandResult{}, err
		}
		message = "dismissed the expired restart request"
	case isNotPending:
		return CommandResult{}, &ConflictError{"no restart request is pending; a restart that has started cannot be canceled"}
	case err != nil:
		return CommandResult{}, err
	case isRestarting:
		message += "; an earlier restart has started, and continues"
	}
	if state.ReadExpiredRestart(n.Dir) != nil {
		message += "; run the command again to dismiss an earlier request that has expired"
	}
	return CommandResult{Message: message, Holds: state.ReadHolds(n.Dir, n.HoldFile)}, nil
}
