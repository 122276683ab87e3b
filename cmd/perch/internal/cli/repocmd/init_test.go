package repocmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
)

// What the agent's configuration says of a node decides which overlays are for it. So perch init has to know that, too, without being told.
func TestInitKnowsTheLabelsOfTheAgent(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	fleet, manifests := filepath.Join(dir, "fleet"), filepath.Join(dir, "manifests")
	configuration := write("perch.yaml", agenttest.Header+"node: {labels: {role: control-plane}}\n")
	write("manifests/etcd.yaml", etcdPod)
	run := func(i initOptions) InitResult {
		t.Helper()
		i.manifestDir = manifests
		if err := i.complete(configuration); err != nil {
			t.Fatal(err)
		}
		made, err := i.run(t.Context(), fleet)
		if err != nil {
			t.Fatal(err)
		}
		return made[0]
	}
	first := initOptions{}
	first.node.Labels = map[string]string{"role": "control-plane"}
	run(first)
	write("manifests/etcd.yaml", strings.Replace(etcdPod, "3.7.0", "3.7.1", 1))
	run(initOptions{into: true}) // as after kubeadm upgrade

	// An overlay for all nodes with this label has a Pod already, which must not be in the node's own once more.
	write("fleet/overlays/all/kustomization.yaml", "resources: [proxy.yaml]\n")
	proxy := strings.NewReplacer("etcd", "proxy").Replace(etcdPod)
	write("fleet/overlays/all/proxy.yaml", proxy)
	write("manifests/proxy.yaml", proxy)
	text, err := os.ReadFile(filepath.Join(fleet, "perch.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	write("fleet/perch.yaml", strings.Replace(string(text), "overlays:\n", "overlays:\n- path: overlays/all\n  nodeSelector: {matchLabels: {role: control-plane}}\n", 1))
	if made := run(initOptions{into: true}); len(made.OverlayOnlyPods) > 0 {
		t.Errorf("%v is in both overlays", made.OverlayOnlyPods)
	}
}

// Not every kubelet reads the folder of kubeadm, and nobody should make an empty one for init.
func TestInitAsksForTheFolderOfTheKubelet(t *testing.T) {
	i := initOptions{manifestDir: filepath.Join(t.TempDir(), "manifests")}
	if _, err := i.run(t.Context(), filepath.Join(t.TempDir(), "fleet")); err == nil || !strings.Contains(err.Error(), "--manifests DIRECTORY") {
		t.Error(err)
	}
}
