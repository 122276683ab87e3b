package fleet

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// These are the names and annotations of a fleet's Leases, which all share one namespace. A slot also has
// AnnotationBlocked, which holds the rule.NodeBlock of its earlier holders.
const (
	// ControlLease is the name of the Lease that only operators write.
	ControlLease = "fleet"
	// AnnotationPaused holds the rule.OperatorAction that paused the fleet. With the suffix ".GROUP", it pauses one
	// group.
	AnnotationPaused = "perch/paused"
	// AnnotationRetry holds a rule.Retry.
	AnnotationRetry = "perch/retry"
	// AnnotationUnlock holds the rule.OperatorAction of `perch fleet unlock` on a slot.
	AnnotationUnlock = "perch/unlocked"
	// AnnotationSlotCommit holds the commit for which a slot was acquired.
	AnnotationSlotCommit = "perch/commit"
	// AnnotationEtcd marks a slot whose holder is changing its etcd member.
	AnnotationEtcd = "perch/etcd"
	// AnnotationMaintenance holds the rule.OperatorAction of `perch hold --slot`.
	AnnotationMaintenance = "perch/maintenance"
	// AnnotationSlotRetry marks a slot whose holder is retrying a commit that it had rolled back.
	AnnotationSlotRetry = "perch/again"
)

// listSlots returns the slots of the given groups, or of all groups if none is given.
func (c *apiClient) listSlots(ctx context.Context, groups ...string) ([]rule.Slot, error) {
	selector := LabelGroup
	if len(groups) > 0 {
		selector = setSelector(LabelGroup, groups...)
	}
	var list coordinationv1.LeaseList
	if err := c.Get(ctx, c.LeasesPath()+"?labelSelector="+url.QueryEscape(selector), &list); err != nil {
		return nil, err
	}
	var slots []rule.Slot
	maps.DeleteFunc(c.leaseCache, func(_ string, l *coordinationv1.Lease) bool {
		return len(groups) == 0 || slices.Contains(groups, l.Labels[LabelGroup])
	})
	for i := range list.Items {
		if slot, ok := parseSlot(&list.Items[i]); ok {
			slots = append(slots, slot)
			c.leaseCache[slot.Name] = &list.Items[i]
		}
	}
	return slots, nil
}

// parseSlot converts a Lease to a slot. It returns false if the name does not have the form GROUP-NUMBER.
func parseSlot(l *coordinationv1.Lease) (rule.Slot, bool) {
	number, hasGroupPrefix := strings.CutPrefix(l.Name, l.Labels[LabelGroup]+"-")
	index, err := strconv.Atoi(number)
	isValidIndex := err == nil && index >= 0 && strconv.Itoa(index) == number
	if !hasGroupPrefix || !isValidIndex {
		return rule.Slot{}, false
	}
	slot := rule.Slot{Index: index, Name: l.Name, Group: l.Labels[LabelGroup], Commit: l.Annotations[AnnotationSlotCommit], Blocked: readSlotBlocks(l), ResourceVersion: l.ResourceVersion}
	_, slot.ChangesEtcd = l.Annotations[AnnotationEtcd]
	_, slot.IsRetry = l.Annotations[AnnotationSlotRetry]
	slot.Holder = ptr.Deref(l.Spec.HolderIdentity, "")
	if l.Spec.AcquireTime != nil && slot.Holder != "" {
		slot.Since = l.Spec.AcquireTime.Time
	}
	slot.Maintenance = parseMaintenance(l, slot)
	return slot, true
}

// getLease returns the named Lease, or nil if it does not exist.
func (c *apiClient) getLease(ctx context.Context, name string) (*coordinationv1.Lease, error) {
	var l coordinationv1.Lease
	err := c.Get(ctx, c.LeasesPath()+"/"+url.PathEscape(name), &l)
	if apiclient.HasStatusCode(err, http.StatusNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &l, nil
}

// LabelTakeover marks a write with which a node takes over the slot of a deleted Node. The admission policy in
// examples/cluster searches all Nodes only for such writes.
const LabelTakeover = "perch/takeover"

// claimLease makes this node the holder of a slot, provided that the slot has not changed since it was listed. It
// returns the updated Lease.
func (c *apiClient) claimLease(ctx context.Context, slot rule.Slot, want rule.Request) (*coordinationv1.Lease, error) {
	if slot.ResourceVersion == "" {
		created := &coordinationv1.Lease{}
		return created, c.DoRequest(ctx, http.MethodPost, c.LeasesPath(), newSlotLease(c.Access, slot.Index, want), created)
	}
	l := c.leaseCache[slot.Name]
	if l == nil || l.ResourceVersion != slot.ResourceVersion {
		return nil, errLeaseConflict
	}
	setHolder(l, c.Node, want)
	return c.updateLease(ctx, l)
}

// newSlotLease returns the Lease with which an agent acquires a slot that does not exist yet.
func newSlotLease(agent apiclient.Access, index int, want rule.Request) *coordinationv1.Lease {
	now := metav1.NowMicro()
	group := want.Place.Group.Name
	l := &coordinationv1.Lease{
		TypeMeta: leaseType,
		ObjectMeta: metav1.ObjectMeta{
			Name: fmt.Sprintf("%s-%d", group, index), Namespace: agent.Namespace, Labels: map[string]string{LabelGroup: group},
		},
		Spec: coordinationv1.LeaseSpec{HolderIdentity: &agent.Node, AcquireTime: &now, RenewTime: &now},
	}
	annotateSlot(l, want)
	return l
}

// setHolder modifies the Lease of a slot so that a node holds it for a change.
func setHolder(l *coordinationv1.Lease, node string, want rule.Request) {
	now := metav1.NowMicro()
	delete(l.Labels, LabelTakeover)
	l.Spec.RenewTime = &now
	if holder := ptr.Deref(l.Spec.HolderIdentity, ""); holder != node {
		transitions := ptr.Deref(l.Spec.LeaseTransitions, 0)
		if holder != "" {
			l.Labels[LabelTakeover] = ""
		}
		l.Spec.HolderIdentity = &node
		l.Spec.AcquireTime = &now
		l.Spec.LeaseTransitions = new(transitions + 1)
	}
	annotateSlot(l, want)
	setAnnotation(l, AnnotationUnlock, "")
}

// annotateSlot annotates a slot with the change for which it is acquired. It removes any block of the same commit,
// because rule.Decide has already considered it. Blocks of other commits are kept, since other nodes may still request
// those.
func annotateSlot(l *coordinationv1.Lease, want rule.Request) {
	writeSlotBlocks(l, removeBlocks(readSlotBlocks(l), want.Commit))
	setAnnotation(l, AnnotationSlotCommit, want.Commit)
	setAnnotation(l, AnnotationEtcd, formatFlag(want.ChangesEtcd))
	setAnnotation(l, AnnotationSlotRetry, formatFlag(want.IsRetry))
	setAnnotation(l, AnnotationMaintenance, encodeMaintenance(l, want))
}

// formatFlag returns the annotation value for a boolean. The empty string removes the annotation.
func formatFlag(isSet bool) string {
	if isSet {
		return "yes"
	}
	return ""
}

// releaseLease frees a slot that this node holds, provided that the Lease has not changed since it was read. It removes
// this node's block of the commit that the node now runs.
func (c *apiClient) releaseLease(ctx context.Context, l *coordinationv1.Lease, runningCommit string, block *rule.Block) error {
	writeSlotBlocks(l, slices.DeleteFunc(readSlotBlocks(l), func(b rule.NodeBlock) bool { return b.Node == c.Node && b.Commit == runningCommit }))
	c.addBlock(l, block)
	now := metav1.NowMicro()
	l.Spec.HolderIdentity = nil
	l.Spec.AcquireTime = nil
	l.Spec.RenewTime = &now
	delete(l.Labels, LabelTakeover)
	delete(l.Annotations, AnnotationMaintenance)
	_, err := c.updateLease(ctx, l)
	return err
}

// errLeaseConflict means that a Lease has changed since it was read.
var errLeaseConflict = apiclient.NewConflictError("the Lease was modified concurrently")

// updateLease updates a Lease. It fails with a conflict if the Lease has changed since it was read.
func (c *apiClient) updateLease(ctx context.Context, l *coordinationv1.Lease) (*coordinationv1.Lease, error) {
	l.TypeMeta = leaseType
	l.ManagedFields = nil
	updated := &coordinationv1.Lease{}
	return updated, c.DoRequest(ctx, http.MethodPut, c.LeasesPath()+"/"+url.PathEscape(l.Name), l, updated)
}

var leaseType = metav1.TypeMeta{APIVersion: "coordination.k8s.io/v1", Kind: "Lease"}

// setAnnotation sets an annotation, or removes it if value is empty.
func setAnnotation(l *coordinationv1.Lease, key, value string) {
	if value == "" {
		delete(l.Annotations, key)
		return
	}
	if l.Annotations == nil {
		l.Annotations = map[string]string{}
	}
	l.Annotations[key] = value
}

// getControl reads the control Lease. A pause annotation that cannot be decoded still pauses the rollout, since that
// was the operator's intent.
func (c *apiClient) getControl(ctx context.Context) (rule.Control, error) {
	l, err := c.getLease(ctx, ControlLease)
	if err != nil || l == nil {
		return rule.Control{}, err
	}
	return parseControl(l), nil
}

func parseControl(l *coordinationv1.Lease) rule.Control {
	control := rule.Control{Groups: map[string]rule.OperatorAction{}}
	for key, value := range l.Annotations {
		group, isGroupPause := strings.CutPrefix(key, AnnotationPaused+".")
		switch {
		case key == AnnotationPaused:
			control.Paused = new(parseOperatorAction(value))
		case isGroupPause:
			control.Groups[group] = parseOperatorAction(value)
		case key == AnnotationRetry:
			var retry rule.Retry
			if json.Unmarshal([]byte(value), &retry) == nil {
				control.Retry = &retry
			}
		}
	}
	return control
}

func parseOperatorAction(value string) rule.OperatorAction {
	var mark rule.OperatorAction
	if json.Unmarshal([]byte(value), &mark) != nil {
		return rule.OperatorAction{By: "unknown", Reason: value}
	}
	return mark
}
