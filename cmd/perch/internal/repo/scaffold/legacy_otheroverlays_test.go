package scaffold

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
)

// kubeVIP is what kube-vip's own generator writes for a control plane, shortened: its address is that of all nodes.
const kubeVIP = `apiVersion: v1
kind: Pod
metadata:
  creationTimestamp: null
  name: kube-vip
  namespace: kube-system
spec:
  containers:
  - args: [manager]
    env:
    - {name: vip_arp, value: "true"}
    - {name: port, value: "6443"}
    - {name: vip_nodename, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
    - {name: vip_interface, value: eth0}
    - {name: vip_leasename, value: plndr-cp-lock}
    - {name: address, value: 192.0.2.100}
    image: ghcr.io/kube-vip/kube-vip:v1.0.0
    name: kube-vip
    securityContext: {capabilities: {add: [NET_ADMIN, NET_RAW], drop: [ALL]}}
    volumeMounts: [{mountPath: /etc/kubernetes/admin.conf, name: kubeconfig}]
  hostAliases: [{hostnames: [kubernetes], ip: 127.0.0.1}]
  hostNetwork: true
  volumes: [{name: kubeconfig, hostPath: {path: /etc/kubernetes/admin.conf}}]
status: {}
`

// keepalived has the node's address in a script, where kustomize cannot address it.
func keepalived(address string) string {
	return `apiVersion: v1
kind: Pod
metadata: {name: keepalived, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: keepalived
    image: example.com/keepalived:2
    command: [sh, -c, "keepalived --dont-fork --src ` + address + `"]
    env: [{name: KEEPALIVED_UNICAST_SRC, value: "` + address + `"}, {name: STATE, value: BACKUP}]
`
}

func controlPlane(t *testing.T, node string) map[string]string {
	t.Helper()
	files := map[string]string{}
	for name, text := range filesOf(t, filepath.Join("testdata/kubeadm/1.37", node)) {
		files[name] = text
	}
	return files
}

func TestOtherPodsOfANode(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "fleet")
	inPlace := map[string]string{}
	for i, node := range nodes() {
		files := controlPlane(t, node)
		if files["keepalived.yaml"] = keepalived(fmt.Sprint("192.0.2.1", i+1)); node != "cp-3" {
			files["kube-vip.yaml"] = kubeVIP
		}
		if node == "cp-2" {
			files["default_web.yaml"] = "apiVersion: v1\nkind: Pod\nmetadata: {name: web, namespace: default}\nspec: {containers: [{name: web, image: example.com/web:1}]}\n"
		}
		var manifests render.Manifests
		inPlace[node], manifests = pods(t, node, files)
		r := growLegacy(t, folder, node, manifests)
		want := map[string][2][]string{ // own, absent
			"cp-1": {{"kube-system/keepalived"}, nil},
			"cp-2": {{"default/web", "kube-system/keepalived"}, nil},
			"cp-3": {{"kube-system/keepalived"}, {"kube-system/kube-vip"}},
		}[node]
		if !slices.Equal(r.OverlayOnlyPods, want[0]) || !slices.Equal(r.AbsentPods, want[1]) {
			t.Errorf("%s: own %v, absent %v; want %v", node, r.OverlayOnlyPods, r.AbsentPods, want)
		}
	}
	for node, folderOfNode := range inPlace {
		wantNoChange(t, folder, node, folderOfNode)
	}
	vip := filesOf(t, folder)["base/kube-vip.yaml"]
	if !strings.Contains(vip, "192.0.2.100") || strings.Contains(vip, placeholder) {
		t.Errorf("the address of all nodes is in base as\n%s", vip)
	}
}

// A node with entirely different Pods has an overlay without base.
func TestANodeThatSharesNothing(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "fleet")
	growLegacy(t, folder, "cp-1", manifestsIn(t, "testdata/kubeadm/1.37/cp-1", "cp-1"))
	inPlace, manifests := pods(t, "edge-1", map[string]string{"kube-vip.yaml": kubeVIP})
	if r := growLegacy(t, folder, "edge-1", manifests); len(r.OverlayOnlyPods) != 1 || len(r.AbsentPods) != 0 || len(r.Values) != 0 {
		t.Errorf("own %v, absent %v, values %v", r.OverlayOnlyPods, r.AbsentPods, r.Values)
	}
	wantNoChange(t, folder, "edge-1", inPlace)
	wantNoChange(t, folder, "cp-1", "testdata/kubeadm/1.37/cp-1")
	if _, there := filesOf(t, folder)["overlays/edge-1/values.yaml"]; there {
		t.Error("it has values that nothing reads")
	}
}

// Containers whose names are parts of one another, a flag that stands twice, and a node that is called like a part of its Pods.
func TestAmbiguousFields(t *testing.T) {
	pod := func(address string) string {
		return `apiVersion: v1
kind: Pod
metadata: {name: proxy, namespace: kube-system, annotations: {example.com/listens.on: "` + address + `:80", plain: "` + address + `"}}
spec:
  hostNetwork: true
  containers:
  - {name: proxy-metrics, image: example.com/m:1, args: ["--listen=` + address + `:9100", "--node=web"]}
  - {name: proxy, image: example.com/p:1, args: ["--listen=` + address + `:80", --v=2]}
`
	}
	twice := func(address string) string {
		return `apiVersion: v1
kind: Pod
metadata: {name: twice, namespace: kube-system}
spec:
  hostNetwork: true
  containers: [{name: twice, image: example.com/t:1, args: ["--peer=` + address + `", "--peer=192.0.2.200"]}]
`
	}
	folder := filepath.Join(t.TempDir(), "fleet")
	for _, node := range []string{"cp-1", "cp-2"} {
		files := controlPlane(t, node)
		address := strings.Replace("192.0.2.1N", "N", node[3:], 1)
		files["proxy.yaml"], files["twice.yaml"] = pod(address), twice(address)
		inPlace, manifests := pods(t, node, files)
		r := growLegacy(t, folder, node, manifests)
		if want := []string{"kube-system/twice"}; !slices.Equal(r.OverlayOnlyPods, want) {
			t.Errorf("own %v, want %v", r.OverlayOnlyPods, want)
		}
		if len(r.PatchedPods) > 0 && r.PatchedPods[0] != "kube-system/etcd" || len(r.PatchedPods) > 1 {
			t.Errorf("patched %v", r.PatchedPods)
		}
		wantNoChange(t, folder, node, inPlace)
	}
	if base := filesOf(t, folder)["base/proxy.yaml"]; strings.Count(base, placeholder) != 4 {
		t.Errorf("base/proxy.yaml is\n%s", base)
	}
}

// Names that YAML would take for something else.
func TestNodesWithNamesThatAreNoTextInYAML(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "fleet")
	for _, node := range []string{"on", "123", "1e3", "0x1f", "null", "y", "1.5"} {
		files := controlPlane(t, "cp-1")
		for name, text := range files {
			files[name] = strings.ReplaceAll(text, "cp-1", node)
		}
		files["a.yaml"] = podWith("    env: [{name: NODE, value: \"" + node + "\"}]\n")
		inPlace, manifests := pods(t, node, files)
		growLegacy(t, folder, node, manifests)
		wantNoChange(t, folder, node, inPlace)
	}
}

// A node is named like the registry: images, and names that are references, are no values of the node.
func TestANodeNamedLikeTheRegistry(t *testing.T) {
	const name = "registry.k8s.io"
	folder := filepath.Join(t.TempDir(), "fleet")
	files := controlPlane(t, "cp-1")
	for file, text := range files {
		files[file] = strings.ReplaceAll(text, "cp-1", name)
	}
	inPlace, manifests := pods(t, name, files)
	growLegacy(t, folder, name, manifests)
	wantNoChange(t, folder, name, inPlace)
	if base := filesOf(t, folder)["base/etcd.yaml"]; !strings.Contains(base, "image: registry.k8s.io/etcd:") || !strings.Contains(base, "--name="+placeholder) {
		t.Errorf("base/etcd.yaml is\n%s", base)
	}
}
