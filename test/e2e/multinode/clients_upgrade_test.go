//go:build e2efleet

package multinode

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

// kubernetes36 describes a cluster before a minor upgrade. Its kubelets must not be newer than the emulated version.
var kubernetes36 = cluster.Options{Kubernetes: node.Kubernetes36, Kubelet: node.OldKubelet, KubeadmProbes: true}

// TestClients_DuringMinorUpgrade follows the manual from Kubernetes 1.36 to 1.37, with the graceful component, kubeadm's
// probes and the agent's default timings.
func TestClients_DuringMinorUpgrade(t *testing.T) {
	ctx := limit(t, 25*time.Minute)
	u := &upgradeWorld{world: newImportedWorldWith(ctx, t, upgradeSettings, kubernetes36)}
	u.schedule = "@every 30s"
	u.health = "deadline: 5m, soak: 30s"
	u.run("adopt", func(*testing.T) { u.adoptWithSlots(ctx, "") })
	observeStep := func(t *testing.T, remainingSteps int, wantEmulationMinor string) {
		push := u.commitNextStep(ctx, remainingSteps)
		result := u.observeClients(ctx, func() { u.awaitAll(push(), 12*time.Minute) })
		if len(result.Failed) > 0 {
			t.Errorf("%d requests failed, want none", len(result.Failed))
		}
		u.wantKubernetes37(ctx, wantEmulationMinor)
	}
	u.run("emulate", func(t *testing.T) { observeStep(t, 2, "36") })
	u.run("finalize", func(t *testing.T) { observeStep(t, 1, "37") })
	if logs := u.rawLog(u.Nodes[0]); strings.Contains(logs, "inconclusive") {
		t.Errorf("a rehearsal was inconclusive:\n%s", logs)
	}
}

// TestClients_DuringManualMinorUpgrade measures the baseline for TestClients_DuringMinorUpgrade. Like kubeadm upgrade, it
// keeps kubeadm's settings, and replaces one manifest after the other.
func TestClients_DuringManualMinorUpgrade(t *testing.T) {
	ctx := limit(t, 18*time.Minute)
	u := &upgradeWorld{world: newImportedWorldWith(ctx, t, kubeadmSettings, kubernetes36)}
	components := cluster.Components[1:]
	for _, component := range components {
		u.git.Repo.Edit("base/"+component+".yaml", node.Kubernetes36, node.KubernetesVersion)
	}
	u.observeClients(ctx, func() {
		for _, m := range u.Nodes {
			manifests := u.render(m)
			for _, component := range components {
				replace(ctx, t, m, component, manifests[component+".yaml"])
			}
		}
	})
	u.wantKubernetes37(ctx, "37")
}

func (u *upgradeWorld) wantKubernetes37(ctx context.Context, emulationMinor string) {
	u.t.Helper()
	for _, m := range u.Nodes {
		u.wantServedVersion(ctx, m, node.KubernetesVersion, emulationMinor)
	}
}
