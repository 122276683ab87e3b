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

	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// The Leases of a fleet, all in one namespace.
const (
	// ControlLease is written by operators alone.
	ControlLease      = "fleet"
	AnnotationPaused  = "perch/paused"   // rule.Mark; with .GROUP behind it, of that group
	AnnotationRetry   = "perch/retry"    // rule.Retry
	AnnotationUnlock  = "perch/unlocked" // of a slot: the rule.Mark of `perch fleet unlock`
	AnnotationForWhat = "perch/commit"   // of a slot: for which commit it was taken
	AnnotationEtcd    = "perch/etcd"     // of a slot: its holder changes its member of etcd
	AnnotationAgain   = "perch/again"    // of a slot: its holder tries a commit again that was rolled back there
	// A slot also has AnnotationBlocked: the rule.BlockedBy of its earlier holders.
)

func (c *client) leasesPath() string {
	return "/apis/coordination.k8s.io/v1/namespaces/" + url.PathEscape(c.Namespace) + "/leases"
}

// slots reads the slots of some groups, or of all if none is named.
func (c *client) slots(ctx context.Context, groups ...string) ([]rule.Slot, error) {
	selector := LabelGroup
	if len(groups) > 0 {
		selector = oneOf(LabelGroup, groups...)
	}
	var list coordinationv1.LeaseList
	if err := c.get(ctx, c.leasesPath()+"?labelSelector="+url.QueryEscape(selector), &list); err != nil {
		return nil, err
	}
	var slots []rule.Slot
	maps.DeleteFunc(c.read, func(_ string, l *coordinationv1.Lease) bool {
		return len(groups) == 0 || slices.Contains(groups, l.Labels[LabelGroup])
	})
	for i := range list.Items {
		if slot, ok := slotOf(&list.Items[i]); ok {
			slots, c.read[slot.Name] = append(slots, slot), &list.Items[i]
		}
	}
	return slots, nil
}

// slotOf reads a Lease as a slot. It reports false if the name is not GROUP-NUMBER.
func slotOf(l *coordinationv1.Lease) (rule.Slot, bool) {
	number, ours := strings.CutPrefix(l.Name, l.Labels[LabelGroup]+"-")
	index, err := strconv.Atoi(number)
	if !ours || err != nil || index < 0 || strconv.Itoa(index) != number {
		return rule.Slot{}, false
	}
	slot := rule.Slot{Index: index, Name: l.Name, Group: l.Labels[LabelGroup], Commit: l.Annotations[AnnotationForWhat], Blocked: allBlocked(l), Version: l.ResourceVersion}
	_, slot.Etcd = l.Annotations[AnnotationEtcd]
	_, slot.Again = l.Annotations[AnnotationAgain]
	if l.Spec.HolderIdentity != nil {
		slot.Holder = *l.Spec.HolderIdentity
	}
	if l.Spec.AcquireTime != nil && slot.Holder != "" {
		slot.Since = l.Spec.AcquireTime.Time
	}
	return slot, true
}

// lease reads one, or nil if there is none of that name.
func (c *client) lease(ctx context.Context, name string) (*coordinationv1.Lease, error) {
	var l coordinationv1.Lease
	err := c.get(ctx, c.leasesPath()+"/"+url.PathEscape(name), &l)
	if answered(err, http.StatusNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &l, nil
}

// LabelTakeover marks the write by which a node takes the slot of a deleted one. Only for such a write does the policy in examples/cluster search all
// Nodes.
const LabelTakeover = "perch/takeover"

// take makes this node the holder of a slot, if it is as it was listed, and returns the Lease as it is then.
func (c *client) take(ctx context.Context, slot rule.Slot, want rule.Want) (*coordinationv1.Lease, error) {
	now, group := metav1.NowMicro(), want.Place.Group.Name
	if slot.Version == "" {
		l := &coordinationv1.Lease{TypeMeta: leaseType, ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprintf("%s-%d", group, slot.Index), Namespace: c.Namespace,
			Labels: map[string]string{LabelGroup: group}}, Spec: coordinationv1.LeaseSpec{HolderIdentity: &c.Node, AcquireTime: &now, RenewTime: &now}}
		annotateFor(l, want)
		made := &coordinationv1.Lease{}
		return made, c.ask(ctx, http.MethodPost, c.leasesPath(), l, made)
	}
	l := c.read[slot.Name]
	if l == nil || l.ResourceVersion != slot.Version {
		return nil, errChanged
	}
	delete(l.Labels, LabelTakeover)
	l.Spec.RenewTime = &now
	if slot.Holder != c.Node {
		var before int32
		if l.Spec.LeaseTransitions != nil {
			before = *l.Spec.LeaseTransitions
		}
		if slot.Holder != "" {
			l.Labels[LabelTakeover] = ""
		}
		l.Spec.HolderIdentity, l.Spec.AcquireTime, l.Spec.LeaseTransitions = &c.Node, &now, new(before+1)
	}
	annotateFor(l, want)
	annotate(l, AnnotationUnlock, "")
	return c.swap(ctx, l)
}

// annotateFor annotates a slot with the change that it is taken for. It drops a block of the same commit: the rule has seen it, and lets this node go. Blocks
// of other commits stay, since other nodes may still want those.
func annotateFor(l *coordinationv1.Lease, want rule.Want) {
	writeBlocked(l, without(allBlocked(l), want.Commit))
	annotate(l, AnnotationForWhat, want.Commit)
	annotate(l, AnnotationEtcd, yes(want.Etcd))
	annotate(l, AnnotationAgain, yes(want.Again))
}

func yes(is bool) string {
	if is {
		return "yes"
	}
	return ""
}

// release frees a slot that this node holds, if the Lease is as it was read. It drops this node's block of the commit that it runs by now.
func (c *client) release(ctx context.Context, l *coordinationv1.Lease, runs string, block *rule.Block) error {
	writeBlocked(l, slices.DeleteFunc(allBlocked(l), func(b rule.BlockedBy) bool { return b.Node == c.Node && b.Commit == runs }))
	c.addBlock(l, block)
	now := metav1.NowMicro()
	l.Spec.HolderIdentity, l.Spec.AcquireTime, l.Spec.RenewTime = nil, nil, &now
	delete(l.Labels, LabelTakeover)
	_, err := c.swap(ctx, l)
	return err
}

// errChanged says that a Lease is not what it was when it was looked at.
var errChanged = &statusError{code: http.StatusConflict, text: "somebody else has changed the Lease meanwhile"}

// swap replaces the version of a Lease that was read, and no other.
func (c *client) swap(ctx context.Context, l *coordinationv1.Lease) (*coordinationv1.Lease, error) {
	l.TypeMeta, l.ManagedFields = leaseType, nil
	is := &coordinationv1.Lease{}
	return is, c.ask(ctx, http.MethodPut, c.leasesPath()+"/"+url.PathEscape(l.Name), l, is)
}

var leaseType = metav1.TypeMeta{APIVersion: "coordination.k8s.io/v1", Kind: "Lease"}

func annotate(l *coordinationv1.Lease, key, value string) {
	if value == "" {
		delete(l.Annotations, key)
		return
	}
	if l.Annotations == nil {
		l.Annotations = map[string]string{}
	}
	l.Annotations[key] = value
}

// control reads the control Lease. A mark that does not decode still pauses: somebody meant it to.
func (c *client) control(ctx context.Context) (rule.Control, error) {
	l, err := c.lease(ctx, ControlLease)
	if err != nil || l == nil {
		return rule.Control{}, err
	}
	return controlOf(l), nil
}

func controlOf(l *coordinationv1.Lease) rule.Control {
	control := rule.Control{Groups: map[string]rule.Mark{}}
	for key, value := range l.Annotations {
		group, ofGroup := strings.CutPrefix(key, AnnotationPaused+".")
		switch {
		case key == AnnotationPaused:
			control.Paused = new(markOf(value))
		case ofGroup:
			control.Groups[group] = markOf(value)
		case key == AnnotationRetry:
			var retry rule.Retry
			if json.Unmarshal([]byte(value), &retry) == nil {
				control.Retry = &retry
			}
		}
	}
	return control
}

func markOf(value string) rule.Mark {
	var mark rule.Mark
	if json.Unmarshal([]byte(value), &mark) != nil {
		return rule.Mark{By: "somebody", Reason: value}
	}
	return mark
}
