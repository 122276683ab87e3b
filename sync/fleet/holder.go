package fleet

import (
	"context"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/status"
)

// IsHolderSoaking reports whether a node that holds a slot of this node's group is soaking the named Pods, for the commit of
// the last Acquire. If so, the next Acquire uses no cached pause or block.
func (c *Cluster) IsHolderSoaking(ctx context.Context, pods []string) (isSoaking bool) {
	err := c.query(ctx, func(ctx context.Context, client *apiClient) error {
		v := &c.view
		for _, slot := range v.listServerSlots() {
			node, err := client.GetNodeMetadata(ctx, slot.Holder)
			if err != nil {
				return err
			}
			if isSoaking = isSoakingPods(node, slot, pods); isSoaking {
				v.membersReadAt = time.Time{}
				break
			}
		}
		return nil
	})
	return err == nil && isSoaking
}

// listServerSlots returns the slots of the node's group that nodes with servers hold for the requested commit. Workers publish
// no steps.
func (v *view) listServerSlots() []rule.Slot {
	group := v.Groups[v.group]
	return slices.DeleteFunc(slices.Clone(group.Slots), func(slot rule.Slot) bool {
		isHolder := func(node rule.Node) bool { return node.Name == slot.Holder && !node.IsWorker() }
		return slot.Commit != v.commit || !slices.ContainsFunc(group.Members, isHolder)
	})
}

// isSoakingPods reports whether a node is soaking Pods for the commit of its slot. A rollback has a soak too, and so has
// etcd, before the node stops its other Pods.
func isSoakingPods(node metav1.ObjectMeta, slot rule.Slot, pods []string) bool {
	progress := parseProgress(node.Annotations[AnnotationProgress])
	if progress == nil || progress.Step != status.StepSoaking || progress.Time.Before(slot.Since) {
		return false
	}
	outcome := lifecycle.Outcome(node.Annotations[AnnotationOutcome])
	hasFailed := outcome == lifecycle.Degraded || outcome == lifecycle.Outcome(lifecycle.PhaseRollingBack)
	isOmitted := func(name string) bool {
		return !slices.ContainsFunc(progress.Pods, func(pod status.StaticPod) bool { return pod.Name == name })
	}
	return !hasFailed && node.Annotations[AnnotationDesired] == slot.Commit && !slices.ContainsFunc(pods, isOmitted)
}
