package control

import (
	"fmt"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/state"
)

// MaintenanceRequest asks the agent to take the node out of service.
type MaintenanceRequest struct {
	Reason, Operator string
	// IsAlone waives the rollout slot, the other API servers, and the quorum of a cluster with two members.
	IsAlone bool
	// KeepsPods prepares the Pods to outlive an upgrade of the kubelet.
	KeepsPods bool
}

// NewMaintenanceRequest returns the request of this node's operator.
func (n Node) NewMaintenanceRequest(reason string, isAlone bool) MaintenanceRequest {
	return MaintenanceRequest{Reason: sanitize.Text(reason, maxReasonBytes), Operator: n.Operator, IsAlone: isAlone}
}

// CheckHolds refuses a node that is held for another reason, because the end of the maintenance would lift that hold. A rollback
// outlasts a maintenance, so only one that has interrupted the maintenance refuses it.
func (r MaintenanceRequest) CheckHolds(holds state.Holds) error {
	if holds.Node == nil || holds.IsHeldForMaintenance(r.Reason) || holds.IsRecovering() || (holds.Maintenance == nil && holds.Node.IsRollback()) {
		return nil
	}
	return &ConflictError{fmt.Sprintf("nothing was changed: this node is already %s; %s", holds.Node, holds.Node.ReleaseHint())}
}

// HoldForMaintenance holds the node, and records the maintenance in the same write.
func (n Node) HoldForMaintenance(request MaintenanceRequest, maintenance state.Maintenance) (CommandResult, error) {
	var conflict error
	result, err := n.updateHolds(func(h *state.Holds) {
		if conflict = request.CheckHolds(*h); conflict != nil {
			return
		}
		hold := state.Hold{Reason: maintenance.Reason, Operator: maintenance.Operator, Since: maintenance.Since, IsMaintenance: true, KeepsStandIns: true}
		if h.IsHeldForMaintenance(request.Reason) {
			h.ReleaseNode()
		}
		if maintenance.Rollback = h.Node; h.Node != nil {
			hold.Revision = h.Node.Revision
			hold.RequestedRevision = h.Node.RequestedRevision
			hold.Overrides = h.Node.Overrides
		}
		h.Maintenance = &maintenance
		h.Node = &hold
	}, describeMaintenance(maintenance))
	if conflict != nil {
		return CommandResult{}, conflict
	}
	return result, err
}

func describeMaintenance(maintenance state.Maintenance) string {
	if maintenance.KeepsPods {
		return "held for maintenance: you can upgrade and restart the kubelet now; run `perch release --wait` afterward"
	}
	return "held for maintenance: you can stop or reboot this node now; run `perch release --wait` afterward"
}

// ReleaseMaintenance is like Release, but lifts only the hold of a maintenance with the given reason.
func (n Node) ReleaseMaintenance(reason string) (CommandResult, error) {
	reason = sanitize.Text(reason, maxReasonBytes)
	result, err := n.updateHolds(func(h *state.Holds) {
		if h.IsHeldForMaintenance(reason) {
			h.ReleaseNode()
		}
	}, releasedFromMaintenance)
	if remaining := result.Holds.Node; err == nil && remaining != nil && !result.Holds.IsRecovering() {
		return CommandResult{}, &ConflictError{fmt.Sprintf("the node stays %s; %s", remaining, remaining.ReleaseHint())}
	}
	if result.Holds.Maintenance == nil {
		result.Message = "this node is neither held nor in maintenance"
	}
	result.Message += DescribeKeptRollback(result.Holds)
	return result, err
}

// DescribeKeptRollback completes the message of a release that has left the hold of a rollback in place.
func DescribeKeptRollback(holds state.Holds) string {
	if holds.Node == nil {
		return ""
	}
	return "; the node stays rolled back, " + holds.Node.String()
}

const releasedFromMaintenance = "released: the maintenance ends once the Pods are healthy again"
