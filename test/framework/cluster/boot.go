package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Boot brings the control plane up by writing each node's Manifests into its folder, all at once, and returns when all three are healthy and
// the API knows them as control-plane nodes.
func (c *Cluster) Boot(ctx context.Context) error {
	for _, m := range c.Nodes {
		manifests, err := m.Manifests(ctx)
		if err != nil {
			return err
		}
		for name, content := range manifests {
			if err := m.WriteManifest(name, content); err != nil {
				return err
			}
		}
	}
	if err := c.AwaitWell(ctx); err != nil {
		return err
	}
	return c.MarkControlPlanes(ctx)
}

// AwaitWell returns when all nodes are healthy.
func (c *Cluster) AwaitWell(ctx context.Context) error {
	for _, m := range c.Nodes {
		if err := m.AwaitWell(ctx); err != nil {
			return err
		}
	}
	return nil
}

// MarkControlPlanes gives each Node the label that kubeadm gives it, and waits for the Nodes to be there and ready.
func (c *Cluster) MarkControlPlanes(ctx context.Context) error {
	return c.MarkControlPlanesOf(ctx, c.Nodes[:]...)
}

// MarkControlPlanesOf is like MarkControlPlanes, for some of the nodes.
func (c *Cluster) MarkControlPlanesOf(ctx context.Context, members ...*Member) error {
	for _, m := range members {
		patch := map[string]any{"metadata": map[string]any{"labels": map[string]string{"node-role.kubernetes.io/control-plane": ""}}}
		err := until(ctx, func() error {
			if err := c.Do(ctx, "PATCH", "/api/v1/nodes/"+m.Name, patch, nil); err != nil {
				return err
			}
			ready, err := c.NodeReady(ctx, m.Name)
			if err == nil && !ready {
				err = errors.New("not ready")
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("node %s: %w", m.Name, err)
		}
	}
	return nil
}

// until tries something until it succeeds, or ctx is done.
func until(ctx context.Context, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		if !sleep(ctx, 200*time.Millisecond) {
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		}
	}
}

// sleep reports whether the time has passed.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
