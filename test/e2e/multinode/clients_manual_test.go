//go:build e2efleet

package multinode

import (
	"context"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

// TestClients_DuringManualUpgrade measures the baselines for TestClients_DuringRollout.
func TestClients_DuringManualUpgrade(t *testing.T) {
	for _, test := range []struct {
		name        string
		settings    settings
		upgradeNode func(*world, context.Context, *cluster.Member)
	}{
		{"kubeadm", kubeadmSettings, (*world).replaceManifests},
		{"graceful", gracefulSettings, (*world).replaceManifests},
		{"drained", localEtcdSettings, (*world).drainAndReplaceManifests},
	} {
		t.Run(test.name, func(t *testing.T) {
			ctx := limit(t, 18*time.Minute)
			w := newImportedWorld(ctx, t, test.settings)
			w.upgradeImages()
			result := w.observeClients(ctx, func() {
				for _, m := range w.Nodes {
					test.upgradeNode(w, ctx, m)
					w.Say("%s is upgraded", m.Name)
				}
			})
			// An API server that stays in the load balancer without its etcd must be visible to the clients.
			if test.settings == kubeadmSettings && len(result.Slow) == 0 {
				t.Error("the clients noticed no stall, so they cannot detect one during a rollout")
			}
		})
	}
}

// replaceManifests renames the manifests of the work tree into place, and waits for each Pod.
func (w *world) replaceManifests(ctx context.Context, m *cluster.Member) {
	manifests := w.render(m)
	for _, component := range cluster.Components {
		replace(ctx, w.t, m, component, manifests[component+".yaml"])
	}
}

// replace writes a manifest, and returns when its Pod is another one and the node is healthy with it.
func replace(ctx context.Context, t *testing.T, m *cluster.Member, component, manifest string) {
	t.Helper()
	uid := func() string {
		pods, err := m.ControlPlane(ctx)
		if err != nil {
			t.Fatal(err)
		}
		pod := pods[component]
		return string(pod.UID)
	}
	before := uid()
	if err := m.WriteManifest(component+".yaml", []byte(manifest)); err != nil {
		t.Fatal(err)
	}
	isNew := func(pod *corev1.Pod) bool {
		return pod.Name == component+"-"+m.Name && string(pod.UID) != before && node.Ready(pod)
	}
	if _, err := m.WaitForPod(ctx, isNew); err != nil {
		t.Fatal(err)
	}
	if err := m.AwaitWell(ctx); err != nil {
		t.Fatal(err)
	}
}

// drainAndReplaceManifests stops each Pod before the one on which it depends, so that the API server is out of the load
// balancer for as long as its etcd member is down.
func (w *world) drainAndReplaceManifests(ctx context.Context, m *cluster.Member) {
	manifests := w.render(m)
	for _, component := range slices.Backward(cluster.Components) {
		if err := m.RemoveManifest(component + ".yaml"); err != nil {
			w.t.Fatal(err)
		}
		// The kubelet stops listing a Pod before it has terminated, so this looks for the process.
		w.await(2*time.Minute, component+" has stopped", func() bool { return m.SignalProgram(component, 0) != nil })
	}
	for _, component := range cluster.Components {
		if err := m.WriteManifest(component+".yaml", []byte(manifests[component+".yaml"])); err != nil {
			w.t.Fatal(err)
		}
	}
	if err := m.AwaitWell(ctx); err != nil {
		w.t.Fatal(err)
	}
}
