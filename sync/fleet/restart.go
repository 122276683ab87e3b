package fleet

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/status"
)

// AcquireForRestart acquires a rollout slot for a restart of the node's Pods, or for its maintenance. An operator's pause applies only if
// honorsPause is true. If no slot is acquired, it returns a *rule.RetryAfterError, or the cause of ctx.
func (c *Cluster) AcquireForRestart(ctx context.Context, node status.Node, restartsEtcd, honorsPause bool) error {
	want := rule.Request{Node: c.config.Node, ChangesEtcd: restartsEtcd}
	addMaintenance(&want, node)
	timeoutCtx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := c.lock(timeoutCtx); err != nil {
		return newRestartUnreachableError(want, initialBackoff, err)
	}
	defer c.unlock()
	if wait := c.connection.remainingBackoff(time.Now()); wait > 0 {
		return newRestartUnreachableError(want, wait, c.connection.lastErr)
	}
	err := c.acquireForRestart(timeoutCtx, node, want, honorsPause)
	wait, isWaiting := errors.AsType[*rule.RetryAfterError](err)
	switch {
	case err == nil:
		c.connection.recordSuccess(0)
		return nil
	case isWaiting:
		c.connection.recordSuccess(0)
		return &rule.RetryAfterError{Reason: wait.Reason, After: wait.After + c.connection.jitter(wait.After)}
	case ctx.Err() != nil:
		c.connection.close()
		return context.Cause(ctx)
	}
	return newRestartUnreachableError(want, c.connection.recordFailure(err, time.Now()), err)
}

func newRestartUnreachableError(want rule.Request, after time.Duration, err error) error {
	reason := fmt.Sprintf("%s is waiting: failed to request a rollout slot from the cluster: %v", want.RestartSubject(), err)
	if want.Maintenance == nil {
		reason += "; run `perch restart --alone` to proceed anyway"
	}
	return &rule.RetryAfterError{After: after, Reason: reason}
}

func (c *Cluster) acquireForRestart(ctx context.Context, node status.Node, want rule.Request, honorsPause bool) error {
	client, err := c.connection.getClient(c.config, c.timeouts.request)
	if err != nil {
		return err
	}
	if node.Place != nil {
		want.Place = *node.Place
	} else if want.Place.Group, err = client.getPublishedGroup(ctx, want); err != nil {
		return err
	}
	// The rule reports a missing Node.
	if err := c.patchNode(ctx, client, c.buildMetadata(node, c.currentBlock(node))); err != nil && !apiclient.HasStatusCode(err, http.StatusNotFound) {
		return err
	}
	slot, err := c.decideRestart(ctx, client, want, honorsPause)
	if err != nil {
		return err
	}
	if err := c.claimSlot(ctx, client, slot, want); err != nil {
		if errors.As(err, new(*rule.RetryAfterError)) {
			return &rule.RetryAfterError{After: time.Second, Reason: want.RestartSubject() + " is waiting for a rollout slot: another node acquired it first"}
		}
		return err
	}
	if want.ChangesEtcd {
		// If two nodes acquired slots concurrently, at least one of them now sees the other and releases its slot.
		if _, err := c.decideRestart(ctx, client, want, honorsPause); err != nil {
			return err
		}
	}
	c.config.Log.WithField("group", want.Place.Group.Name).Info("acquired rollout slot for " + strings.Replace(want.RestartSubject(), "the ", "a ", 1))
	return nil
}

// getPublishedGroup returns the group that this node has last published. An agent that has started without Git knows no other.
func (c *apiClient) getPublishedGroup(ctx context.Context, want rule.Request) (nodeselect.Group, error) {
	var own corev1.Node
	if err := c.Get(ctx, apiclient.NodePath(want.Node), &own); err != nil && !apiclient.HasStatusCode(err, http.StatusNotFound) {
		return nodeselect.Group{}, err
	}
	name, limit := own.Labels[LabelGroup], parseMember(&own).Place.MaxUnavailable
	if name == "" || limit == "" {
		reason := want.RestartSubject() + " is waiting for a usable commit, which defines this node's rollout group; see `perch status`"
		return nodeselect.Group{}, &rule.RetryAfterError{After: initialBackoff, Reason: reason}
	}
	return nodeselect.Group{Name: name, MaxUnavailable: new(intstr.Parse(limit))}, nil
}

// decideRestart reads what rule.DecideRestart needs, and calls it. Restarts are rare, so nothing is cached.
func (c *Cluster) decideRestart(ctx context.Context, client *apiClient, want rule.Request, honorsPause bool) (slot rule.Slot, err error) {
	f := rule.Fleet{Now: time.Now(), DeletedHolders: map[string]bool{}}
	if honorsPause {
		if f.Control, err = client.getControl(ctx); err != nil {
			return slot, err
		}
	}
	if f.Slots, err = client.listSlots(ctx); err != nil {
		return slot, err
	}
	members, err := client.listNodes(ctx, setSelector(LabelGroup, want.Place.Group.Name))
	if err != nil {
		return slot, err
	}
	nodes := nodesAtStep(want, members)
	f.Groups = rule.IndexByGroup(nodes, f.Slots)
	if !slices.ContainsFunc(nodes, func(n rule.Node) bool { return n.Name == want.Node }) {
		c.published = nil // The Node was recreated.
	}
	for _, held := range f.Slots {
		if held.Holder == "" || slices.ContainsFunc(nodes, func(n rule.Node) bool { return n.Name == held.Holder }) {
			continue
		}
		var holder corev1.Node
		switch err := client.Get(ctx, apiclient.NodePath(held.Holder), &holder); {
		case apiclient.HasStatusCode(err, http.StatusNotFound):
			f.DeletedHolders[held.Holder] = true
		case err != nil:
			return slot, err
		default:
			nodes = append(nodes, parseMember(&holder).Node)
		}
	}
	return rule.DecideRestart(want, &f, nodes)
}
