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
}

// NewMaintenanceRequest returns the request of this node's operator.
func (n Node) NewMaintenanceRequest(reason string, isAlone bool) MaintenanceRequest {
	return MaintenanceRequest{Reason: sanitize.Text(reason, maxReasonBytes), Operator: n.Operator, IsAlone: isAlone}
}

// CheckHolds refuses a node that is held for another reason, because the end of the maintenance would lift that hold.
func (r MaintenanceRequest) CheckHolds(holds state.Holds) error {
	if holds.Node == nil || holds.IsHeldForMaintenance(r.Reason) {
		return nil
	}
	return &ConflictError{fmt.Sprintf("nothing was changed: this node is already %s; %s", holds.Node, holds.Node.ReleaseHint())}
}

// HoldForMaintenance holds the node, and records the maintenance in the same write.
func (n Node) HoldForMaintenance(request MaintenanceRequest, maintenance state.Maintenance) (CommandResult, error) {
	var conflict error
	result, err := n.updateHolds(func(h *state.Holds) {
		if conflict = request.CheckHolds(*h); conflict == nil {
			h.Maintenance = &maintenance
			h.Node = &state.Hold{Reason: maintenance.Reason, Operator: maintenance.Operator, Since: maintenance.Since, IsMaintenance: true, KeepsStandIns: true}
		}
	}, "held for maintenance: you can stop or reboot this node now; run `perch release --wait` afterward")
	if conflict != nil {
		return CommandResult{}, conflict
	}
	return result, err
}

// ReleaseMaintenance is like Release, but lifts only the hold of a maintenance with the given reason.
func (n Node) ReleaseMaintenance(reason string) (CommandResult, error) {
	reason = sanitize.Text(reason, maxReasonBytes)
	result, err := n.updateHolds(func(h *state.Holds) {
		if h.IsHeldForMaintenance(reason) {
			h.Node = nil
		}
	}, releasedFromMaintenance)
	if remaining := result.Holds.Node; err == nil && remaining != nil {
		return CommandResult{}, &ConflictError{fmt.Sprintf("the node stays %s; %s", remaining, remaining.ReleaseHint())}
	}
	if result.Holds.Maintenance == nil {
		result.Message = "this node is neither held nor in maintenance"
	}
	return result, err
}

const releasedFromMaintenance = "released: the maintenance ends once the Pods are healthy again"
