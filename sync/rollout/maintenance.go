package rollout

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/stopgate"
)

// This file decides when the whole node may stop, and when it is back.

const (
	// maintenanceGateTimeout covers a round of time slices. After that, the node gives up its slot, and tries again.
	maintenanceGateTimeout = 3 * time.Minute
	// recoveryTimeout limits one health check after a maintenance, apart from its soak. The next one follows a possible fix.
	recoveryTimeout = 15 * time.Second
)

// PrepareMaintenance returns nil once the node may stop: it holds a slot, the other members and API servers are healthy, and it does not
// lead etcd, unless that Pod is kept. It completes the maintenance before it requests the slot.
// A *PreflightError makes the maintenance wait, or refuses it.
func (r *Rollout) PrepareMaintenance(ctx context.Context, maintenance *state.Maintenance, o Options) error {
	defer r.waiter.useCaller(o.Caller)()
	if change := r.store.State().InProgress; change != nil {
		return newMaintenanceWaitError(lifecycle.CheckRestartable, "the change to revision %s has not finished; see `perch status`", change.To.Short())
	}
	scan, err := r.dir.Scan()
	if err != nil {
		return err
	}
	stops := listControlPlaneStops(scan.Pods(), o)
	maintenance.IsControlPlane = len(stops) > 0
	maintenance.HasSlot = maintenance.HasSlot || o.Fleet.HasSlots()
	for _, stop := range stops {
		if err := r.preflight.checkMaintenanceStop(ctx, stop, o); err != nil {
			return err
		}
	}
	if o.Fleet.HasSlots() {
		if err := o.Fleet.AcquireSlot(ctx, state.Revision{}, maintenance.IsControlPlane); err != nil {
			return err
		}
	}
	unhealthy, err := r.node.UnhealthyPods(ctx, scan.Pods())
	if err != nil && ctx.Err() == nil { // Without a kubelet, no Pod is known to be at fault.
		r.log.WithError(err).Warn("failed to check the Pods before the maintenance; all of them must be healthy afterward")
	}
	for _, m := range scan.Pods() {
		if _, isUnhealthy := unhealthy[m.File]; !isUnhealthy && !slices.Contains(maintenance.HealthyFiles, m.File) {
			maintenance.HealthyFiles = append(maintenance.HealthyFiles, m.File)
		}
	}
	if maintenance.KeepsPods {
		// etcd drops the writes that arrive during a transfer, and a leader that keeps running needs none.
		if err := r.passMaintenanceGate(ctx, stops, true); err != nil {
			return err
		}
		maintenance.UnkeptPods = r.keepPods(ctx, scan.Pods())
		maintenance.Before = r.findProgramsBefore(ctx, scan.Pods())
		stops = slices.DeleteFunc(stops, func(stop stopgate.Stop) bool { return !stop.StopsEtcd() || maintenance.UnkeptPods[stop.Name] == "" })
	}
	return r.passMaintenanceGate(ctx, stops, false)
}

func (r *Rollout) passMaintenanceGate(ctx context.Context, stops []stopgate.Stop, keepsLeadership bool) error {
	gateCtx, cancel := context.WithTimeoutCause(ctx, maintenanceGateTimeout, errors.New("another node is not ready"))
	defer cancel()
	for _, stop := range stops {
		stop.KeepsLeadership = keepsLeadership
		stop.RenewsLock = true
		if err := r.preflight.gate.Wait(gateCtx, stop); err != nil {
			return newMaintenanceWaitError(lifecycle.CheckPeers, "%v", err)
		}
	}
	return context.Cause(ctx)
}

// listControlPlaneStops returns a stop for each etcd member or, without one, for the API server. A member's stop covers that too.
func listControlPlaneStops(installed render.Manifests, o Options) (stops []stopgate.Stop) {
	for _, m := range installed {
		stop := stopgate.Stop{Name: m.String(), Old: m.Pod, Next: m.Pod, Desired: installed.ListPods(), HasSlot: o.Fleet.HasSlots(), IsAlone: o.Caller.IsAlone}
		if o.Caller.IsAlone() {
			stop.Overrides = []nodeselect.Override{guard.TwoEtcdMembers.Override()}
		}
		if stop.StopsAPIServer() {
			stops = append(stops, stop)
		}
	}
	if slices.ContainsFunc(stops, stopgate.Stop.StopsEtcd) {
		return slices.DeleteFunc(stops, func(stop stopgate.Stop) bool { return !stop.StopsEtcd() })
	}
	return stops
}

// checkMaintenanceStop makes the checks of a restart. Like a restart, a maintenance never stops waiting for a peer.
func (pf *preflight) checkMaintenanceStop(ctx context.Context, stop stopgate.Stop, o Options) error {
	gone, err := pf.gate.ListGonePeers(ctx, stop.Desired)
	if err != nil {
		return err
	}
	isAlone := o.Caller.IsAlone()
	if isSole := pf.gate.Peers != nil && pf.gate.Peers.IsSole(); !isAlone && !isSole && !o.Fleet.HasSlots() {
		return newRefusalError(lifecycle.CheckSlot, errors.New("nothing was changed: this node has no rollout slots, so it cannot keep other control-plane "+
			"nodes from stopping at the same time; enroll it, or pass --alone and take the nodes in turn yourself"))
	}
	if pf.gate.Etcd != nil && stop.StopsEtcd() {
		objections, err := pf.gate.QueryQuorum(ctx, stop)
		objections = guard.RemoveOverridden(objections, stop.Overrides)
		switch {
		case err != nil:
			return newMaintenanceWaitError(lifecycle.CheckEtcd, "etcd cannot spare this node's member: %v", err)
		case slices.ContainsFunc(objections, func(o guard.Objection) bool { return o.Rule == guard.TwoEtcdMembers }):
			return newRefusalError(lifecycle.CheckEtcd, errors.New("nothing was changed: etcd has two members, so it is down while either is; "+
				"add a third member, or pass --alone to accept the downtime"))
		case len(objections) > 0:
			return newMaintenanceWaitError(lifecycle.CheckEtcd, "etcd cannot spare this node's member: %s", objections[0].Reason)
		}
	}
	if len(gone) > 0 && !isAlone {
		return newMaintenanceWaitError(lifecycle.CheckPeers, "the API server of %s is down; repair it, or pass --alone", strings.Join(gone, " and "))
	}
	if err := pf.gate.CheckPeers(ctx, stop); err != nil {
		problem := err.Error()
		if unready, isUnready := errors.AsType[*stopgate.UnreadyError](err); isUnready {
			problem = unready.Problem()
		}
		return newMaintenanceWaitError(lifecycle.CheckPeers, "%s", problem)
	}
	return nil
}

func newMaintenanceWaitError(check, format string, args ...any) error {
	return newWaitError(check, "the maintenance is waiting because "+fmt.Sprintf(format, args...))
}

// CheckRecovered returns nil if the Pods that were healthy before a maintenance have stayed healthy for the soak, and etcd's members
// are part of a quorum. A new kubelet may replace the containers that it finds, so it must have started completely.
// If the soak fails, CheckRecovered clears maintenance.Before, so that the next soak is a whole one.
func (r *Rollout) CheckRecovered(ctx context.Context, maintenance *state.Maintenance, isKubeletProven KubeletCheck, o Options) error {
	defer r.waiter.useCaller(o.Caller)()
	if change := r.store.State().InProgress; change != nil {
		return fmt.Errorf("the change to revision %s has not finished", change.To.Short())
	}
	scan, err := r.dir.Scan()
	if err != nil {
		return err
	}
	if err := r.node.CheckReachable(ctx, scan.Pods()); err != nil {
		return err
	}
	expected := manifestset.SelectFiles(scan.Pods(), maintenance.HealthyFiles)
	if owned, err := r.ledger.OwnedRevision(); err == nil { // A stand-in may be absent, but no other Pod.
		for _, m := range manifestset.SelectFiles(manifestset.Active(scan, owned.Manifests, false), maintenance.HealthyFiles) {
			if expected.Of(m.File) == nil {
				return fmt.Errorf("the manifest of Pod %s is missing", m)
			}
		}
	}
	unhealthy, err := r.node.UnhealthyPods(ctx, expected)
	if err != nil {
		return err
	}
	if len(unhealthy) > 0 {
		return errors.New(unhealthy[slices.Min(slices.Collect(maps.Keys(unhealthy)))])
	}
	for _, stop := range listControlPlaneStops(expected, o) {
		if r.cluster.Etcd == nil || !stop.StopsEtcd() {
			continue
		}
		if err := r.cluster.Etcd.CheckJoined(ctx, stop.Old); err != nil {
			return fmt.Errorf("the member of Pod %s has not rejoined: %w", stop.Name, err)
		}
	}
	if len(expected) == 0 {
		return nil
	}
	return r.soakAfterMaintenance(ctx, maintenance, scan.Pods(), isKubeletProven)
}
