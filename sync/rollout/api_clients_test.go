package rollout_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	schedulerManifest = "kube-scheduler.yaml"
	// movesServer changes the API server's address, but keeps the endpoint.
	movesServer     = "--bind-address=192.0.2.11"
	clientsDeadline = 5 * time.Minute
)

func withoutScheduler(r state.Revision) state.Revision {
	r.Manifests = slices.DeleteFunc(r.Manifests, func(m render.Manifest) bool { return m.File == schedulerManifest })
	r.Digest = r.Manifests.Digest()
	return r
}

func TestRollout_KeepsTheSchedulerOfAnAPIServer(t *testing.T) {
	runUsedCluster(t, "the printed override removes it", func(t *testing.T, c *usedCluster) {
		next := withoutScheduler(newUsedRevision(t, "c2", nil))
		next.Overrides = parsePrintedOverride(t, c.apply(next, lifecycle.Refused))
		if c.mustApply(next, lifecycle.Confirmed); strings.Contains(c.files(), schedulerManifest) {
			t.Errorf("the manifest directory still has %s", c.files())
		}
	})
	runUsedCluster(t, "that override keeps the check of the endpoint", func(t *testing.T, c *usedCluster) {
		next := withoutScheduler(newUsedRevision(t, "c2", map[string]string{"vip": losesEndpoint}))
		next.Overrides = parsePrintedOverride(t, c.apply(next, lifecycle.Refused))
		c.mustApply(next, lifecycle.RolledBack, "control-plane endpoint")
	})
}

// failSchedulerWith makes each health check of the scheduler time out while a Pod has the given argument.
func (c *usedCluster) failSchedulerWith(argument string) {
	c.judge = func(ctx context.Context, want health.DesiredState) error {
		if want.Running.Of(schedulerManifest) == nil || !c.hasArgument(argument) {
			return c.checkHealth(ctx, want)
		}
		time.Sleep(clientsDeadline)
		return &health.UnhealthyError{Reason: "the scheduler is not ready"}
	}
}

func TestRollout_ChecksTheEndpointOfAMovedAPIServerBeforeItsClients(t *testing.T) {
	for name, arguments := range map[string]map[string]string{
		"only the API server changes":     {"kube-apiserver": losesEndpoint},
		"the scheduler changes last":      {"kube-apiserver": losesEndpoint, "kube-scheduler": "--v=2"},
		"another Pod changes after these": {"kube-apiserver": losesEndpoint, "kube-scheduler": "--v=2", "vip": "--v=2"},
	} {
		runUsedCluster(t, name, func(t *testing.T, c *usedCluster) {
			c.failSchedulerWith(losesEndpoint)
			started := time.Now()
			c.mustApply(newUsedRevision(t, "c2", arguments), lifecycle.RolledBack, "control-plane endpoint")
			if took := time.Since(started); took >= clientsDeadline {
				t.Errorf("the rollback came after %s, want it before the scheduler's deadline", took)
			}
		})
	}
	runUsedCluster(t, "a move that keeps the endpoint and the scheduler is confirmed", func(t *testing.T, c *usedCluster) {
		c.mustApply(newUsedRevision(t, "c2", map[string]string{"kube-apiserver": movesServer}), lifecycle.Confirmed)
	})
	runUsedCluster(t, "the scheduler must still become healthy", func(t *testing.T, c *usedCluster) {
		c.failSchedulerWith(movesServer)
		next := newUsedRevision(t, "c2", map[string]string{"kube-apiserver": movesServer})
		c.mustApply(next, lifecycle.RolledBack, "the scheduler is not ready")
	})
	runUsedCluster(t, "without a move, a load balancer has until the scheduler is healthy", func(t *testing.T, c *usedCluster) {
		var isRestarting bool
		c.isEndpointDown = func() bool { return isRestarting }
		c.judge = func(ctx context.Context, want health.DesiredState) error {
			isRestarting = want.Running.Of(schedulerManifest) == nil
			return c.checkHealth(ctx, want)
		}
		c.mustApply(newUsedRevision(t, "c2", map[string]string{"kube-apiserver": "--v=2", "vip": "--v=2"}), lifecycle.Confirmed)
	})
}
