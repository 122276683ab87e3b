package agent

import (
	"context"
	"errors"
	"time"

	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// rolloutOptions translates a request into the options of a change. checkCurrent may be nil if nothing can supersede it.
func (a *Agent) rolloutOptions(req *request, checkCurrent func(context.Context, state.Revision) error) rollout.Options {
	isAlone := func() bool { return (req.skipSlot && !req.isNewWorker) || a.Requests.isSkipSlotPending() }
	options := rollout.Options{
		ForceRepair: req.forceRepair,
		LeaveDrift:  a.drift.shouldLeave(req),
		Fleet:       rollout.NoFleet{},
		Caller:      caller{agent: a, checkCurrent: checkCurrent, isAlone: isAlone},
	}
	if a.fleet.isEnabled() && !req.skipSlot {
		options.Fleet = changeSlots{Neighbors: a.fleet, link: a.fleet, isDaemon: a.isDaemon}
	}
	return options
}

// restartOptions is like rolloutOptions for a restart, which has a slot of its own, and an operator's own choice to go alone.
func (a *Agent) restartOptions(req *request, isAlone, honorsPause bool) rollout.Options {
	options := a.rolloutOptions(req, nil)
	options.Caller = caller{agent: a, isAlone: func() bool { return isAlone }}
	options.Fleet = restartSlots{Fleet: options.Fleet, link: a.fleet, hasSlots: a.fleet.isEnabled() && !isAlone, honorsPause: honorsPause}
	return options
}

// caller implements rollout.Caller.
type caller struct {
	agent        *Agent
	checkCurrent func(context.Context, state.Revision) error
	isAlone      func() bool
}

func (c caller) CheckCurrent(ctx context.Context, next state.Revision) error {
	if c.checkCurrent == nil {
		return nil
	}
	return c.checkCurrent(ctx, next)
}

func (c caller) IsAlone() bool         { return c.isAlone() }
func (c caller) IsSyncRequested() bool { return len(c.agent.syncRequests) > 0 }
func (c caller) CheckWhileBlocked(ctx context.Context) time.Time {
	return c.agent.checkWhileBlocked(ctx)
}
func (c caller) WarnBeforeStop(ctx context.Context) { c.agent.warnBeforeStop(ctx) }
func (c caller) PublishRollback(ctx context.Context) func() {
	return c.agent.fleet.publishRollback(ctx)
}

// changeSlots implements rollout.Fleet for a new revision.
type changeSlots struct {
	Neighbors
	link     *fleetLink
	isDaemon bool
}

// IsHolderSoaking starts no early rehearsal in a single sync, because the result would end with the process.
func (s changeSlots) IsHolderSoaking(ctx context.Context, pods []string) bool {
	return s.isDaemon && s.Neighbors.IsHolderSoaking(ctx, pods)
}

func (changeSlots) HasSlots() bool { return true }

func (s changeSlots) AcquireSlot(ctx context.Context, next state.Revision, changesEtcd bool) error {
	current := s.link.statusWithDesired(ctx, next)
	current.Wait = &state.Wait{Check: lifecycle.CheckSlot}
	return toSlotWait(s.link.Acquire(ctx, current, changesEtcd))
}

func (s changeSlots) CheckFix(ctx context.Context, next state.Revision) error {
	return s.link.checkBlocked(ctx, next)
}

func (s changeSlots) IsConfirmedByPeer(ctx context.Context, next state.Revision) bool {
	current := s.link.statusWithDesired(ctx, next)
	return s.HasConfirmingPeer(ctx, current, s.link.desired.commits)
}

// restartSlots implements rollout.Fleet for a restart.
type restartSlots struct {
	rollout.Fleet
	link                  *fleetLink
	hasSlots, honorsPause bool
}

func (s restartSlots) HasSlots() bool { return s.hasSlots }

func (s restartSlots) AcquireSlot(ctx context.Context, _ state.Revision, restartsEtcd bool) error {
	return toSlotWait(s.link.AcquireForRestart(ctx, s.link.statusWithVersions(), restartsEtcd, s.honorsPause))
}

// toSlotWait turns a request to try again into the wait of a preflight check.
func toSlotWait(err error) error {
	if retry, ok := errors.AsType[*rule.RetryAfterError](err); ok {
		wait := state.Wait{Check: lifecycle.CheckSlot, Reason: retry.Reason, RetryAt: time.Now().Add(retry.After)}
		return &rollout.PreflightError{Wait: wait, IsNextInQueue: retry.IsNextInQueue}
	}
	return err
}
