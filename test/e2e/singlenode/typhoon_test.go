//go:build e2e

package singlenode

import (
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/node"
)

// A control plane as Typhoon makes it: other labels than kubeadm's, an address that only the node knows, a folder that a drop-in of the kubelet's names,
// and a name that is not the machine's.
func TestANodeLikeTyphoonsIsTakenOver(t *testing.T) {
	t.Parallel()
	r := newRig(t, node.Options{Name: "typhoon-1", DropIn: true}, "deadline: 2m, soak: 3s")
	r.knowsNoMoreThanTheKubelet()
	r.runsWhatKubeadmWrote(func(manifest []byte) []byte { return asTyphoon(t, manifest) })
	r.sub("TakeOver", func(r *rig) {
		before := r.running()
		testutil.Run(r, binary, "init", r.git.Dir, "--node", r.n.Name, "--manifests", r.n.ManifestDir).Want(0)
		r.start()
		commit := r.pushed("take over typhoon-1")
		r.until(time.Minute, "the commit is confirmed", func() bool { return r.confirmed(commit) })
		time.Sleep(10 * time.Second) // what would restart had begun to
		if after := r.running(); !maps.Equal(before, after) {
			r.Errorf("running are %s, want %s", after, before)
		}
	})
	r.sub("Upgrade", func(r *rig) {
		before := r.uidsByPod()
		r.edit("base/etcd.yaml", node.Etcd36, node.Etcd37)
		r.start()
		commit := r.pushed("upgrade etcd")
		r.until(4*time.Minute, "the upgrade is confirmed", func() bool { return r.confirmed(commit) })
		r.onlyChanged(before, "etcd")
		r.apiServerAnswers()
	})
	r.sub("BadFlag", func(r *rig) {
		r.addFlag(apiserverFile, "--allow-privileged=true", node.CrashingAPIServerFlag)
		r.start()
		commit := r.pushed("a bad flag")
		r.awaitRollback(4*time.Minute, commit)
		r.apiServerAnswers()
	})
}

// knowsNoMoreThanTheKubelet leaves to perch to find out what the node is called, and how its kubelet was started.
func (r *rig) knowsNoMoreThanTheKubelet() {
	r.Helper()
	config, err := os.ReadFile(r.config)
	if err != nil {
		r.Fatal(err)
	}
	flags := fmt.Sprintf("  flags: [%q]\n", r.n.KubeadmFlags)
	if !strings.Contains(string(config), flags) {
		r.Fatalf("no %q in %s", flags, config)
	}
	if err := os.WriteFile(r.config, []byte(strings.Replace(string(config), flags, "  flags: []\n", 1)), 0o600); err != nil {
		r.Fatal(err)
	}
}

// asTyphoon is a manifest with the labels and the address of Typhoon's (terraform-render-bootstrap, resources/static-manifests).
func asTyphoon(t *testing.T, manifest []byte) []byte {
	var pod map[string]any
	if err := yaml.Unmarshal(manifest, &pod); err != nil {
		t.Fatal(err)
	}
	metadata := pod["metadata"].(map[string]any)
	name := metadata["name"].(string)
	metadata["labels"] = map[string]any{"k8s-app": name, "tier": "control-plane"}
	container := pod["spec"].(map[string]any)["containers"].([]any)[0].(map[string]any)
	switch name {
	case "etcd":
		container["image"] = node.Etcd36
	case "kube-apiserver":
		container["env"] = []any{map[string]any{"name": "POD_IP", "valueFrom": map[string]any{"fieldRef": map[string]any{"fieldPath": "status.podIP"}}}}
		for i, flag := range container["command"].([]any) {
			if strings.HasPrefix(flag.(string), "--advertise-address=") {
				container["command"].([]any)[i] = "--advertise-address=$(POD_IP)"
			}
		}
	}
	changed, err := yaml.Marshal(pod)
	if err != nil {
		t.Fatal(err)
	}
	return changed
}
