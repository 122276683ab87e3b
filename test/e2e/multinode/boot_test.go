//go:build e2efleet

// Package multinode proves perch on three real control-plane nodes.
package multinode

import (
	"context"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/cluster"
)

func boot(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	ctx := limit(t, 10*time.Minute)
	if err := c.Boot(ctx); err != nil {
		t.Fatal(err)
	}
	c.Say("three nodes are ready")
}

func limit(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}
