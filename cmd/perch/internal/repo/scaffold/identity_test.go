package scaffold

import (
	"path/filepath"
	"strings"
	"testing"
)

// Values that kubeadm wrote belong to the node under any label, and in any form of its flags.
func TestANodesAddressIsFoundUnderAnyLabel(t *testing.T) {
	_, manifests := pods(t, "cp-1", map[string]string{"a.yaml": `apiVersion: v1
kind: Pod
metadata: {name: a, namespace: kube-system, labels: {k8s-app: kube-apiserver}}
spec:
  containers: [{name: proxy, image: p}, {name: a, image: a, command: [kube-apiserver, --advertise-address, 192.0.2.1]}]
`})
	k := newNodeIdentity("cp-1", manifests)
	if k.address != "192.0.2.1" || !k.isNodeSpecific(manifests[0], "[=--advertise-address=]", "x") {
		t.Errorf("got %+v", k)
	}
}

// The name of the first node may occur in the Pods of another one with another meaning.
func TestANodesNameIsItsOwn(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "fleet")
	for _, node := range []string{"cp-1", "cp-2"} {
		inPlace, manifests := pods(t, node, map[string]string{"a.yaml": podWith("    args: [--leader=cp-1, --node=" + node + "]\n")})
		if r := grow(t, folder, node, manifests); r.Values["name"] != node {
			t.Errorf("the name of %s is %q", node, r.Values["name"])
		}
		wantNoChange(t, folder, node, inPlace)
	}
}

// Names that YAML would take for something else.
func TestNodesWithNamesThatAreNoTextInYAML(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "fleet")
	for _, node := range []string{"on", "123", "1e3", "0x1f", "null", "y", "1.5"} {
		files := kubeadmFiles(t, "1.37", "cp-1")
		for name, text := range files {
			files[name] = strings.ReplaceAll(text, "cp-1", node)
		}
		files["a.yaml"] = podWith("    env: [{name: NODE, value: \"" + node + "\"}]\n")
		inPlace, manifests := pods(t, node, files)
		grow(t, folder, node, manifests)
		wantNoChange(t, folder, node, inPlace)
	}
}

func TestImport_TakesNoRegistryForNodeName(t *testing.T) {
	const name = "registry.k8s.io"
	f := newTestFleet(t, "")
	f.adopt(name, renameNode(kubeadmFiles(t, "1.37", "cp-1"), "cp-1", name))
	f.wantText("base/etcd.yaml", "image: registry.k8s.io/etcd:", "--name=${node.name}")
}

func TestImport_TellsSimilarContainersAndRepeatedFlagsApart(t *testing.T) {
	const proxy = `apiVersion: v1
kind: Pod
metadata: {name: proxy, namespace: kube-system, annotations: {example.com/listens.on: "IP:80"}}
spec:
  containers:
  - {name: proxy-metrics, image: example.com/m:1, args: ["--listen=IP:9100"]}
  - {name: proxy, image: example.com/p:1, args: ["--listen=IP:80", "--peer=IP", "--peer=192.0.2.200"]}
`
	f := newTestFleet(t, "")
	for _, node := range [][2]string{{"cp-1", "192.0.2.11"}, {"cp-2", "192.0.2.12"}} {
		files := kubeadmFiles(t, "1.37", node[0])
		files["proxy.yaml"] = strings.ReplaceAll(proxy, "IP", node[1])
		f.adopt(node[0], files)
	}
	f.wantNoOverlays()
	f.wantText("base/proxy.yaml", "--listen=${node.ip}:9100", "--listen=${node.ip}:80", "--peer=${node.ip}", "--peer=192.0.2.200")
}
