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
var kubernetes36 = cluster.Options{Kubernetes: node.PreviousKubernetes, Kubelet: node.OldKubelet, KubeadmProbes: true}

// TestClients_DuringMinorUpgrade follows the manual from Kubernetes 1.36 to 1.37, with the graceful component and the
// agent's default timings.
func TestClients_DuringMinorUpgrade(t *testing.T) {
	ctx := limit(t, 25*time.Minute)
	u := &upgradeWorld{world: newImportedWorldWith(ctx, t, upgradeSettings, kubernetes36)}
	u.schedule = "@every 30s"
	u.health = "deadline: 5m, soak: 30s"
	u.run("adopt", func(*testing.T) { u.adoptWithSlots(ctx, "") })
	runStep := func(name string, remainingSteps int, wantEmulationMinor string) {
		started := time.Now()
		push := u.commitNextStep(ctx, remainingSteps)
		u.awaitAll(push(), 12*time.Minute)
		u.Say("the %s step took %.0f s", name, time.Since(started).Seconds())
		u.wantKubernetes37(ctx, wantEmulationMinor)
	}
	u.run("upgrade", func(t *testing.T) {
		result := u.observeClients(ctx, func() {
			runStep("reversible", 2, "36")
			runStep("final", 1, "37")
		})
		if len(result.Failed) > 0 {
			t.Errorf("%d requests failed, want none", len(result.Failed))
		}
	})
	if logs := u.rawLog(u.Nodes[0]); strings.Contains(logs, "inconclusive") {
		t.Errorf("a rehearsal was inconclusive:\n%s", logs)
	}
}

// TestClients_DuringManualMinorUpgrade measures the baselines for TestClients_DuringMinorUpgrade: one with the same
// settings, and one with kubeadm's.
func TestClients_DuringManualMinorUpgrade(t *testing.T) {
	t.Run("graceful", func(t *testing.T) { measureManualMinorUpgrade(t, upgradeSettings) })
	t.Run("kubeadm", func(t *testing.T) { measureManualMinorUpgrade(t, kubeadmSettings) })
}

// measureManualMinorUpgrade replaces one manifest after the other, like kubeadm upgrade.
func measureManualMinorUpgrade(t *testing.T, s settings) {
	ctx := limit(t, 18*time.Minute)
	u := &upgradeWorld{world: newImportedWorldWith(ctx, t, s, kubernetes36)}
	components := cluster.Components[1:]
	for _, component := range components {
		u.git.Repo.Edit("base/"+component+".yaml", node.PreviousKubernetes, node.KubernetesVersion)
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
