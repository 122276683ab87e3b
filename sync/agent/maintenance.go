package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	// maintenanceRetryInterval is the time between two attempts to enter a maintenance, or to return from one.
	maintenanceRetryInterval = 5 * time.Second
	// For earlyRecoveryTime after a release, the node is checked every earlyRecoveryInterval, because its kubelet may only need seconds.
	earlyRecoveryTime     = 30 * time.Second
	earlyRecoveryInterval = time.Second
	// slowRecoveryTime is how long after a release the node is checked more often than once a minute.
	slowRecoveryTime = 10 * time.Minute
	maxProblemBytes  = 500
)

// maintenanceKeeper takes the node out of service for `perch hold --slot`, and frees its slot once it has recovered. A maintenance
// is a hold with a slot. The slot stays because the stored maintenance keeps the node from being idle.
type maintenanceKeeper struct {
	requests *Requests
	rollout  *rollout.Rollout
	fleet    *fleetLink
	store    *state.Store
	log      logrus.FieldLogger
	// newCaller returns the caller of a step that no commit can supersede.
	newCaller func(isAlone bool) rollout.Caller
	onChange  func()

	// releasedAt is when this process first saw the node released. nextCheck is zero unless it is recovering.
	releasedAt, nextCheck time.Time
}

// dueAt returns when advance has work to do, or zero.
func (k *maintenanceKeeper) dueAt() time.Time {
	pending := k.requests.pendingMaintenance()
	switch {
	case pending == nil:
		return k.nextCheck
	case pending.retryAt.IsZero():
		return time.Now()
	case !k.nextCheck.IsZero() && k.nextCheck.Before(pending.retryAt):
		return k.nextCheck
	default:
		return pending.retryAt
	}
}

// advance makes the attempts that are due.
func (k *maintenanceKeeper) advance(ctx context.Context) {
	k.checkRecovery(ctx)
	pending := k.requests.pendingMaintenance()
	if pending == nil || time.Now().Before(pending.retryAt) || ctx.Err() != nil {
		return
	}
	maintenance, err := k.prepare(ctx, pending)
	objection, isObjection := errors.AsType[*rollout.PreflightError](err)
	switch {
	case err == nil:
		pending.answer(func() (control.CommandResult, error) {
			k.log.WithField("reason", pending.Reason).Info("holding this node for maintenance")
			return control.Node{Dir: k.store.Dir(), HoldFile: k.store.HoldFile}.HoldForMaintenance(pending.MaintenanceRequest, maintenance)
		})
	case isObjection && objection.Refusal != nil, errors.As(err, new(*control.ConflictError)):
		pending.answer(func() (control.CommandResult, error) {
			return control.CommandResult{}, &control.ConflictError{Reason: err.Error()}
		})
	case isObjection && !objection.RetryAt.IsZero():
		pending.delay(err.Error(), objection.RetryAt)
	default:
		pending.delay(err.Error(), time.Now().Add(maintenanceRetryInterval))
	}
	k.onChange()
	k.fleet.report(ctx) // This frees a slot that was acquired in vain.
}

// prepare returns the maintenance to record, once the node may stop.
func (k *maintenanceKeeper) prepare(ctx context.Context, pending *maintenanceRequest) (state.Maintenance, error) {
	maintenance := state.Maintenance{Reason: pending.Reason, Operator: pending.Operator, Since: state.Now(), KeepsPods: pending.KeepsPods}
	holds := k.store.Holds()
	if err := pending.CheckHolds(holds); err != nil {
		return maintenance, err
	}
	// A node that has not recovered may need another reboot to do so. It keeps its slot, and the Pods that have to return.
	if previous := holds.Maintenance; previous != nil && (previous.HasSlot || previous.Reason == pending.Reason) {
		maintenance.HasSlot = previous.HasSlot
		maintenance.HealthyFiles = slices.Clone(previous.HealthyFiles)
		if previous.Reason == pending.Reason {
			maintenance.Operator = previous.Operator
			maintenance.Since = previous.Since
		}
	}
	options := rollout.Options{Fleet: rollout.NoFleet{}, Caller: k.newCaller(pending.IsAlone)}
	if k.fleet.isEnabled() && !pending.IsAlone {
		options.Fleet = maintenanceSlots{link: k.fleet, maintenance: &maintenance}
	}
	ctx, cancel := k.requests.withCancel(ctx)
	defer cancel(nil)
	defer wait.Go(ctx, func(ctx context.Context) {
		select {
		case <-ctx.Done():
		case <-pending.withdrawn:
			cancel(nil)
		}
	})()
	err := k.rollout.PrepareMaintenance(ctx, &maintenance, options)
	return maintenance, err
}

// maintenanceSlots implements rollout.Fleet for a maintenance that is not recorded yet.
type maintenanceSlots struct {
	rollout.NoFleet
	link        *fleetLink
	maintenance *state.Maintenance
}

func (maintenanceSlots) HasSlots() bool { return true }

func (s maintenanceSlots) AcquireSlot(ctx context.Context, _ state.Revision, isControlPlane bool) error {
	current := s.link.statusWithVersions()
	current.Maintenance = s.maintenance
	return toSlotWait(s.link.AcquireForRestart(ctx, current, isControlPlane, false))
}

// checkRecovery ends the maintenance of a released node that has recovered, if a check is due.
func (k *maintenanceKeeper) checkRecovery(ctx context.Context) {
	holds := k.store.Holds()
	if !holds.IsRecovering() {
		k.releasedAt, k.nextCheck = time.Time{}, time.Time{}
		return
	}
	if k.releasedAt.IsZero() {
		k.releasedAt = time.Now()
	} else if !isDue(k.nextCheck) {
		return
	}
	previous := *holds.Maintenance
	next := previous
	// Otherwise, a node that an operator has unlocked would keep every slot that it acquires later.
	next.HasSlot = previous.HasSlot && !k.fleet.HasLostSlot(ctx)
	checkCtx, cancel := k.requests.withCancel(ctx)
	defer cancel(nil)
	problem := k.rollout.CheckRecovered(checkCtx, &next, k.fleet.IsKubeletProven, rollout.Options{Fleet: rollout.NoFleet{}, Caller: k.newCaller(false)})
	k.nextCheck = time.Now().Add(selectRecoveryInterval(time.Since(k.releasedAt)))
	next.Problem = sanitize.Message(errorText(problem), maxProblemBytes)
	hasSameProblem := problem != nil && normalizeMessage(next.Problem) == normalizeMessage(previous.Problem)
	isUnchanged := hasSameProblem && next.HasSlot == previous.HasSlot && next.Before == previous.Before
	if checkCtx.Err() != nil || isUnchanged {
		return
	}
	k.recordRecovery(next, problem == nil)
	k.fleet.report(ctx)
}

// selectRecoveryInterval returns the time between two checks of a node that has not recovered since its release.
func selectRecoveryInterval(sinceRelease time.Duration) time.Duration {
	switch {
	case sinceRelease < earlyRecoveryTime:
		return earlyRecoveryInterval
	case sinceRelease <= slowRecoveryTime:
		return maintenanceRetryInterval
	default:
		return housekeepingInterval
	}
}

func (k *maintenanceKeeper) recordRecovery(maintenance state.Maintenance, hasRecovered bool) {
	err := state.UpdateHolds(k.store.Dir(), func(h *state.Holds) {
		switch {
		case !h.IsRecovering(): // An operator has held the node again, and may be about to stop it.
		case hasRecovered:
			h.Maintenance = nil
			k.log.Info("this node has recovered from its maintenance")
		default:
			h.Maintenance = &maintenance
		}
	})
	if err != nil {
		k.log.WithError(err).Error("failed to record the state of the maintenance")
	}
	k.onChange()
}
