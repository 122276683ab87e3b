package rollout_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	schedulerManifest = "kube-scheduler.yaml"
	// movesServer changes the API server's address, but keeps the endpoint.
	movesServer     = "--bind-address=192.0.2.11"
	clientsDeadline = 5 * time.Minute
)

func withoutFile(r state.Revision, file string) state.Revision {
	r.Manifests = slices.DeleteFunc(r.Manifests, func(m render.Manifest) bool { return m.File == file })
	r.Digest = r.Manifests.Digest()
	return r
}

func TestRollout_KeepsTheSchedulerOfAnAPIServer(t *testing.T) {
	runUsedCluster(t, "the printed override removes it", func(t *testing.T, c *usedCluster) {
		next := withoutFile(newUsedRevision(t, "c2", nil), schedulerManifest)
		next.Overrides = parsePrintedOverride(t, c.apply(next, lifecycle.Refused))
		if c.mustApply(next, lifecycle.Confirmed); strings.Contains(c.files(), schedulerManifest) {
			t.Errorf("the manifest directory still has %s", c.files())
		}
	})
	runUsedCluster(t, "the override of another guard keeps the check of the endpoint", func(t *testing.T, c *usedCluster) {
		c.write("vip.yaml.bak", pod("vip", "vip:0"))
		next := newUsedRevision(t, "c2", map[string]string{"vip": losesEndpoint})
		next.Overrides = []nodeselect.Override{{Guard: nodeselect.ForeignFile, Of: "vip.yaml.bak"}}
		c.mustApply(next, lifecycle.RolledBack, "control-plane endpoint")
	})
	runUsedCluster(t, "the override that removes the API server lifts that check", func(t *testing.T, c *usedCluster) {
		next := withoutFile(newUsedRevision(t, "c2", map[string]string{"vip": losesEndpoint}), "kube-apiserver.yaml")
		next.Overrides = parsePrintedOverride(t, c.apply(next, lifecycle.Refused))
		c.mustApply(next, lifecycle.Confirmed)
	})
	runUsedCluster(t, "the override for the scheduler keeps the check of the endpoint", func(t *testing.T, c *usedCluster) {
		next := withoutFile(newUsedRevision(t, "c2", map[string]string{"vip": losesEndpoint}), schedulerManifest)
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
	runUsedCluster(t, "the check waits for all other Pods, including an API server with its own scheduler", func(t *testing.T, c *usedCluster) {
		var checked []string
		c.judge = func(ctx context.Context, want health.DesiredState) error {
			if want.CheckCluster != nil && checked == nil {
				checked = manifestset.Files(want.Running)
			}
			return c.checkHealth(ctx, want)
		}
		next := newUsedRevision(t, "c2", map[string]string{"kube-apiserver": movesServer})
		text := string(next.Manifests[0].Data) + "  - {name: scheduler, image: 'kube-scheduler:v1.36.3', " +
			"command: [kube-scheduler, --leader-elect-resource-name=second]}\n"
		next.Manifests[0] = revisionOfText(t, "c2", "kube-apiserver", text).Manifests[0]
		next.Digest = next.Manifests.Digest()
		if c.mustApply(next, lifecycle.Confirmed); !slices.Equal(checked, []string{"kube-apiserver.yaml", "vip.yaml"}) {
			t.Errorf("the first check of the endpoint waits for %q, want all Pods but the scheduler", checked)
		}
	})
	runUsedCluster(t, "if the endpoint may go, later Pods wait for the scheduler", func(t *testing.T, c *usedCluster) {
		const change = "--v=9"
		c.failSchedulerWith(losesEndpoint)
		c.onHealthCheck = func() {
			if c.hasArgument(change) {
				t.Error("the next Pod has changed, although the scheduler is not ready")
			}
		}
		next := newUsedRevision(t, "c2", map[string]string{"kube-apiserver": losesEndpoint, "kube-scheduler": "--v=2", "vip": change})
		next.Overrides = []nodeselect.Override{guard.ControlPlaneEndpoint.OverrideFor(next.ContentID)}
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
