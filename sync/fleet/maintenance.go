package fleet

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/status"
)

// maintenanceMark is the value of AnnotationMaintenance.
type maintenanceMark struct {
	rule.OperatorAction
	// Acquired ties the mark to one acquisition of the slot. It does not apply to a later holder.
	Acquired int64 `json:"acquired"`
}

func encodeMaintenance(l *coordinationv1.Lease, want rule.Request) string {
	if want.Maintenance == nil || l.Spec.AcquireTime == nil {
		return ""
	}
	return toJSON(maintenanceMark{OperatorAction: *want.Maintenance, Acquired: l.Spec.AcquireTime.UnixMicro()})
}

func parseMaintenance(l *coordinationv1.Lease, slot rule.Slot) *rule.OperatorAction {
	var mark maintenanceMark
	if json.Unmarshal([]byte(l.Annotations[AnnotationMaintenance]), &mark) != nil || slot.Holder == "" || mark.Acquired != slot.Since.UnixMicro() {
		return nil
	}
	mark.By, mark.Reason = sanitize.Text(mark.By, maxMessageBytes), sanitize.Text(mark.Reason, maxMessageBytes)
	return &mark.OperatorAction
}

// addMaintenance makes a request keep the marks of a maintenance, even if the node applies a commit in that slot.
func addMaintenance(want *rule.Request, node status.Node) {
	if m := node.Maintenance; node.HasMaintenanceSlot() {
		want.Maintenance = &rule.OperatorAction{By: m.Operator, Time: m.Since, Reason: m.Reason}
		want.ChangesEtcd = want.ChangesEtcd || m.IsControlPlane
	}
}

// HasLostSlot reports whether this node is known to hold no slot, for example after `perch fleet unlock`.
func (c *Cluster) HasLostSlot(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if c.lock(ctx) != nil {
		return false
	}
	defer c.unlock()
	client, err := c.connection.getClient(c.config, c.timeouts.request)
	if err != nil || c.connection.remainingBackoff(time.Now()) > 0 {
		return false
	}
	slots, err := client.listSlots(ctx)
	return err == nil && !slices.ContainsFunc(slots, func(slot rule.Slot) bool { return slot.Holder == c.config.Node })
}
