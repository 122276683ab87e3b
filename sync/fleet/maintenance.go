package fleet

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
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

// IsKubeletProven reports whether this node holds a slot, and another node of its group and role has finished its turn with a
// version of the kubelet, and no node of the group has trouble with that version. It returns false if the cluster does not respond.
func (c *Cluster) IsKubeletProven(ctx context.Context, version string) (isProven bool) {
	err := c.query(ctx, func(ctx context.Context, client *apiClient) error {
		slots, err := client.listSlots(ctx)
		ownSlot := rule.FindHeldSlot(c.config.Node, slots)
		if err != nil || ownSlot == nil { // Nodes without slots may all have got the kubelet at the same moment.
			return err
		}
		members, err := client.listNodes(ctx, setSelector(LabelGroup, ownSlot.Group))
		isProven = hasProvenKubelet(c.config.Node, version, members, slots)
		return err
	})
	return err == nil && isProven
}

// hasProvenKubelet relies on a node in maintenance keeping its slot until it has passed its soak.
func hasProvenKubelet(node, version string, members []Member, slots []rule.Slot) (isProven bool) {
	i := slices.IndexFunc(members, func(m Member) bool { return m.Name == node })
	if i < 0 {
		return false
	}
	own := members[i]
	for _, m := range members {
		if m.Name == node || m.KubeletVersion != version {
			continue
		}
		if !m.Ready || len(m.FailingPods) > 0 || m.Outcome == lifecycle.Degraded {
			return false
		}
		hasSameRole := m.IsControlPlane == own.IsControlPlane && m.IsEtcdHost == own.IsEtcdHost
		isWatched := m.WatchesPods && !m.IsAgentStopped
		if hasSameRole && isWatched && rule.FindHeldSlot(m.Name, slots) == nil {
			isProven = true
		}
	}
	return isProven
}
