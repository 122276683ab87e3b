package rollout

import (
	"context"
	"slices"

	"github.com/perch-gitops/perch/sync/rollout/safeguard"
)

// This file puts the checks of package safeguard in order. That order matters, because a check may read what an earlier one
// has stored in the plan.

// preflightCheck runs one row of the table of checks. A row may have several, because some checks are repeated.
type preflightCheck struct {
	row *safeguard.Check
	// run returns a *PreflightError if the check objects, or another error if the check itself fails.
	run func(context.Context, *plan) error
	// hasSideEffects is true if the check sends requests or acquires a rollout slot. A preview skips such checks.
	hasSideEffects bool
}

// runChecks runs the checks that apply to a plan, and returns the first error.
func runChecks(ctx context.Context, p *plan, checks []preflightCheck) error {
	for _, check := range checks {
		if !p.needs(check.row) {
			continue
		}
		err := check.run(ctx, p)
		if check.hasSideEffects && ctx.Err() != nil {
			return context.Cause(ctx) // The result of a canceled check is meaningless.
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// needs reports whether a check applies to a plan. The result can change, because an operator may pass --alone at any time.
func (p *plan) needs(check *safeguard.Check) bool {
	return check.AppliesTo(safeguard.Change{Kind: p.kind, Source: p.next.Source, IsAlone: p.Caller.IsAlone()})
}

// needs reports whether a check that lasts into the installation applies to it.
func (in installation) needs(check *safeguard.Check) bool {
	return check.AppliesTo(safeguard.Change{Kind: in.Kind, Source: in.Source, IsAlone: in.options.Caller.IsAlone()})
}

// preflightChecks returns the checks of a revision. Cheap ones come first, and those that keep other nodes waiting last.
func (pf *preflight) preflightChecks() []preflightCheck {
	return slices.Concat(pf.localChecks(), pf.checksBeforeSlot(), pf.checksWithSlot(), pf.rechecks())
}

// localChecks returns the checks of the revision against this node.
func (pf *preflight) localChecks() []preflightCheck {
	return slices.Concat(
		[]preflightCheck{
			{row: safeguard.Blocked, run: pf.checkNotBlocked},
			{row: safeguard.Plan, run: pf.checkPlan},
			{row: safeguard.RepairedPods, run: pf.checkRepairedPods, hasSideEffects: true},
			{row: safeguard.ChangeNeeded, run: pf.checkChangeNeeded},
		},
		pf.operatorChecks(),
		[]preflightCheck{
			{row: safeguard.Kubelet, run: pf.kubelet.checkKubelet, hasSideEffects: true},
			{row: safeguard.Guards, run: pf.checkGuards},
			{row: safeguard.EndpointRetry, run: pf.checkEndpointIsBack, hasSideEffects: true},
			{row: safeguard.AccessRetry, run: pf.checkAccessIsBack, hasSideEffects: true},
			{row: safeguard.EtcdData, run: pf.checkEtcdData},
			{row: safeguard.ReadableEtcdData, run: pf.checkEtcdDataIsReadable},
			{row: safeguard.EtcdDowngrade, run: pf.checkEtcdDowngrade},
			{row: safeguard.Secrets, run: pf.checkSecrets},
			{row: safeguard.StandIns, run: pf.standInChecker.checkStandIns},
			{row: safeguard.BootstrapSetting, run: pf.checkEtcdBootstrapAllowed},
			{row: safeguard.HostFiles, run: pf.starts.checkHostFiles},
			{row: safeguard.Connections, run: pf.checkConnections},
		},
		pf.rehearsalWaits(),
	)
}

// rehearsalWaits returns the checks that delay a revision between two of its rehearsals. They also follow a rehearsal.
func (pf *preflight) rehearsalWaits() []preflightCheck {
	return []preflightCheck{
		{row: safeguard.Backends, run: pf.rehearsals.checkBackends},
		{row: safeguard.FinishedRehearsal, run: pf.rehearsals.checkFinished},
	}
}

// checksBeforeSlot returns the slow steps and the waits for the cluster, during which the node must not occupy a slot. A
// waiting node would otherwise hold up the nodes that it is waiting for.
func (pf *preflight) checksBeforeSlot() []preflightCheck {
	return slices.Concat(
		[]preflightCheck{
			{row: safeguard.SecondEtcdCluster, run: pf.checkEtcdBootstrap, hasSideEffects: true},
			{row: safeguard.Images, run: pf.pullImages, hasSideEffects: true},
			{row: safeguard.RoomForPods, run: pf.starts.checkRoomForPods, hasSideEffects: true},
			{row: safeguard.StartTest, run: pf.starts.withStoredVerdict(pf.starts.retryStartTest), hasSideEffects: true},
			{row: safeguard.FleetBlock, run: pf.checkNotBlockedByFleet, hasSideEffects: true},
		},
		pf.skew.listChecks(skewRetryInterval),
		[]preflightCheck{
			{row: safeguard.Regression, run: pf.checkNoRegression, hasSideEffects: true},
			{row: safeguard.ReplacedKeys, run: pf.checkKeysOfReplacedChange, hasSideEffects: true},
			{row: safeguard.KeySurvey, run: pf.surveyKeys, hasSideEffects: true},
			{row: safeguard.Quorum, run: pf.checkQuorum, hasSideEffects: true},
			{row: safeguard.Peers, run: pf.checkPeers, hasSideEffects: true},
		},
	)
}

// checksWithSlot returns the steps whose results the change of another node would outdate.
func (pf *preflight) checksWithSlot() []preflightCheck {
	return slices.Concat(
		[]preflightCheck{{row: safeguard.Slot, run: pf.acquireSlotOrRehearse, hasSideEffects: true}},
		// If two nodes have acquired slots concurrently, at least one of them now sees the other's desired versions.
		pf.skew.listChecks(0),
		[]preflightCheck{
			{row: safeguard.Rehearsal, run: pf.rehearse, hasSideEffects: true},
			{row: safeguard.Leaders, run: pf.findLeaders, hasSideEffects: true},
			{row: safeguard.WorkingCluster, run: pf.probeCluster, hasSideEffects: true},
			{row: safeguard.ExternalEtcd, run: pf.probeExternalEtcd, hasSideEffects: true},
			{row: safeguard.TimeSlice, run: pf.awaitTimeSlice, hasSideEffects: true},
			{row: safeguard.SnapshotSpace, run: pf.checkSnapshotSpace, hasSideEffects: true},
			{row: safeguard.Snapshot, run: pf.takeSnapshots, hasSideEffects: true},
			{row: safeguard.StopWarnings, run: pf.warnBeforeStop, hasSideEffects: true},
			// The results of these two are not stored, so each retry of a later wait would repeat them.
			{row: safeguard.StartTest, run: pf.starts.withStoredVerdict(pf.starts.checkNodeStartsPods), hasSideEffects: true},
			{row: safeguard.Interruption, run: pf.rehearseInterruption, hasSideEffects: true},
		},
	)
}

// rechecks returns the checks that are repeated at the end, because pulls, the slot and a snapshot may have taken hours.
func (pf *preflight) rechecks() []preflightCheck {
	return slices.Concat(
		pf.fleetRechecks(),
		[]preflightCheck{
			{row: safeguard.Regression, run: pf.checkNoRegression, hasSideEffects: true},
			{row: safeguard.Quorum, run: pf.checkQuorum, hasSideEffects: true},
			{row: safeguard.EtcdDowngrade, run: pf.checkEtcdDowngrade, hasSideEffects: true},
			{row: safeguard.RoomForPods, run: pf.starts.checkRoomForPods, hasSideEffects: true},
			// A snapshot may have outlasted the time slice.
			{row: safeguard.TimeSlice, run: pf.awaitTimeSlice, hasSideEffects: true},
			{row: safeguard.StandIns, run: pf.standInChecker.checkStandIns, hasSideEffects: true},
			{row: safeguard.StillDesired, run: checkStillDesired, hasSideEffects: true},
		},
		pf.fleetRechecks(), // The poll may have been slow.
		[]preflightCheck{{row: safeguard.Directory, run: pf.recheckDirectory, hasSideEffects: true}},
	)
}

// fleetRechecks returns the checks that ask the other nodes again, if a poll, a rehearsal, a snapshot or a wait has
// outlasted their approval. A node that changes at the same time may have blocked the commit since, or an operator may
// have paused the rollout.
func (pf *preflight) fleetRechecks() []preflightCheck {
	return []preflightCheck{
		{row: safeguard.FleetBlock, run: skipIfApproved(pf.checkNotBlockedByFleet), hasSideEffects: true},
		{row: safeguard.Slot, run: skipIfApproved(pf.acquireSlot), hasSideEffects: true},
	}
}

// operatorChecks returns the checks that are repeated just before a change is recorded.
func (pf *preflight) operatorChecks() []preflightCheck {
	return []preflightCheck{
		{row: safeguard.Holds, run: pf.checkHolds},
		{row: safeguard.ManualUpgrade, run: pf.checkManualUpgrades},
		{row: safeguard.Pause, run: pf.checkPause},
		{row: safeguard.Window, run: pf.checkWindow},
	}
}

// restartChecks returns the checks of a restart. The guards do not apply, because no manifest changes.
func (pf *preflight) restartChecks(p *plan) []preflightCheck {
	return slices.Concat(
		[]preflightCheck{
			{row: safeguard.Plan, run: pf.checkPlan},
			{row: safeguard.Restartable, run: pf.checkRestartable},
		},
		pf.operatorChecks(),
		[]preflightCheck{
			{row: safeguard.Kubelet, run: pf.kubelet.checkKubelet, hasSideEffects: true},
			{row: safeguard.Secrets, run: pf.checkSecrets},
			{row: safeguard.Images, run: pf.ensureRestartImages, hasSideEffects: true},
			{row: safeguard.RoomForPods, run: pf.starts.checkRoomForPods, hasSideEffects: true},
			{row: safeguard.StartTest, run: pf.starts.withStoredVerdict(pf.starts.retryStartTest), hasSideEffects: true},
			{row: safeguard.Quorum, run: pf.checkQuorum, hasSideEffects: true},
			{row: safeguard.Peers, run: pf.checkPeers, hasSideEffects: true},
			{row: safeguard.RestartRehearsal, run: pf.starts.withStoredVerdict(pf.rehearseRestart), hasSideEffects: true},
			{row: safeguard.StopWarnings, run: pf.warnBeforeStop, hasSideEffects: true},
			{row: safeguard.StartTest, run: pf.starts.withStoredVerdict(pf.starts.checkNodeStartsPods), hasSideEffects: true},
			{row: safeguard.Interruption, run: pf.rehearseInterruption, hasSideEffects: true},
			{row: safeguard.Leaders, run: pf.findLeaders, hasSideEffects: true},
			{row: safeguard.TimeSlice, run: pf.awaitTimeSlice, hasSideEffects: true},
		},
		pf.restartSlotChecks(p),
		[]preflightCheck{{row: safeguard.Directory, run: pf.recheckDirectory, hasSideEffects: true}},
	)
}

// restartSlotChecks returns the checks that give a restart its turn.
func (pf *preflight) restartSlotChecks(p *plan) []preflightCheck {
	if p.replaces != nil { // A node whose restart has failed keeps its slot, and may be the reason why none is available.
		return nil
	}
	return []preflightCheck{
		{row: safeguard.GonePeers, run: pf.checkNoPeerIsGone, hasSideEffects: true},
		{row: safeguard.Slot, run: pf.acquireRestartSlot, hasSideEffects: true},
	}
}
