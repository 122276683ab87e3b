package inventory

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
)

var two = []nodeselect.Node{{Name: "cp-1", Labels: map[string]string{"role": "control-plane", "zone": ""}}, {Name: "edge-7"}}

func TestAllFormsSayTheSame(t *testing.T) {
	for name, text := range map[string]string{
		"by hand": "apiVersion: perch/v1alpha1\nkind: Inventory\nnodes:\n- {name: cp-1, labels: {role: control-plane, zone: ''}}\n- name: edge-7\n",
		"kubectl get nodes -o yaml": `apiVersion: v1
items:
- apiVersion: v1
  kind: Node
  metadata:
    annotations: {volumes.kubernetes.io/controller-managed-attach-detach: "true"}
    creationTimestamp: "2026-01-02T03:04:05Z"
    labels:
      role: control-plane
      zone: ""
    name: cp-1
  spec: {podCIDR: 10.0.0.0/24}
  status: {nodeInfo: {kubeletVersion: v1.37.2}}
- apiVersion: v1
  kind: Node
  metadata: {name: edge-7}
kind: List
metadata: {resourceVersion: ""}
`,
		"kubectl get nodes -o json": `{"apiVersion": "v1", "kind": "List", "items": [
  {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "cp-1", "labels": {"role": "control-plane", "zone": ""}}, "status": {}},
  {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "edge-7"}}]}`,
		"what the API server says": `{"kind": "NodeList", "apiVersion": "v1", "metadata": {}, "items": [
  {"metadata": {"name": "cp-1", "labels": {"role": "control-plane", "zone": ""}}}, {"metadata": {"name": "edge-7"}}]}`,
	} {
		if nodes, err := Parse([]byte(text)); err != nil || !reflect.DeepEqual(nodes.Nodes, two) {
			t.Errorf("%s: %v, %v", name, nodes, err)
		}
	}
}

func TestEverythingThatIsWrongIsSaidAtOnce(t *testing.T) {
	for name, tt := range map[string]struct{ text, want string }{
		"an inventory": {`apiVersion: perch/v1
kind: Inventory
nodez: []
nodes:
- name: cp-1
  labels: {zone: 3, "a b": c}
- name: CP_2
- {name: cp-1}
- {labels: {zone: a}}
- {name: cp-3, roles: []}
`, `line 1: apiVersion: must be perch/v1alpha1, got "perch/v1"
line 3: nodez: unknown field
line 6: nodes[0].labels.zone: must be a string, got a number
line 6: nodes[0].labels[a b]: invalid key: name part must consist of
line 7: nodes[1].name: "CP_2": a lowercase RFC 1123 subdomain
line 8: nodes[2].name: duplicate name "cp-1", first used in nodes[0]
line 9: nodes[3].name: "": a lowercase RFC 1123 subdomain
line 10: nodes[4].roles: unknown field`},
		"a list": {`apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: Node
  metadata: {name: cp-1}
- apiVersion: v1
  kind: Pod
  metadata: {name: cp-1}
- apiVersion: v1
  kind: Node
  metadata:
    name: cp-1
    labels:
      zone: "a b"
- metadata: {name: cp-2}
`, `line 8: items[1].kind: must be Node, got "Pod"
line 13: items[2].metadata.name: duplicate name "cp-1", first used in items[0]
line 15: items[2].metadata.labels[zone]: "a b": a valid label must be
line 16: items[3].kind: must be Node, got ""
line 16: items[3].apiVersion: must be v1, got ""`},
		"a field of another type": {"apiVersion: [1]\nkind: Inventory\nnodes:\n- name: [cp-1]\n- name: {}\n- name: 3\n- name: 4\n- name: 5\n", `line 1: apiVersion: must be a string, got a list
line 4: nodes[0].name: must be a string, got a list
line 5: nodes[1].name: must be a string, got a mapping
line 6: nodes[2].name: must be a string, got a number
line 7: nodes[3].name: must be a string, got a number
line 8: nodes[4].name: must be a string, got a number`},
		"one node":        {"apiVersion: v1\nkind: Node\nmetadata: {name: cp-1}\n", "line 2: kind: must be List or NodeList, got Node; list all nodes\nitems: must contain at least one node"},
		"no nodes":        {"apiVersion: perch/v1alpha1\nkind: Inventory\nnodes: []\n", "line 3: nodes: must contain at least one node"},
		"another file":    {"apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: []\n", "kind: must be Inventory, got \"Fleet\"\nunknown field"},
		"no document":     {"", "contains no YAML document"},
		"two documents":   {"kind: List\n---\nkind: List\n", "line 3: found a second document"},
		"no YAML":         {"kind: [", "invalid YAML"},
		"a list of text":  {"apiVersion: v1\nkind: List\nitems: nothing\n", "invalid node list"},
		"a list as nodes": {"apiVersion: perch/v1alpha1\nkind: Inventory\nnodes: {cp-1: {}}\n", "line 3: nodes: must be a list"},
	} {
		nodes, err := Parse([]byte(tt.text))
		if err == nil || nodes.Nodes != nil {
			t.Errorf("%s: %v, %v", name, nodes, err)
			continue
		}
		lines := strings.Split(err.Error(), "\n")
		wants := strings.Split(tt.want, "\n")
		if len(wants) >= 5 && len(lines) != len(wants) {
			t.Errorf("%s: %d problems, want %d:\n%v", name, len(lines), len(wants), err)
		}
		for _, want := range wants {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got\n%v\nand not\n%s", name, err, want)
			}
		}
	}
}

// With the status of each node, kubectl's list of a large fleet is beyond what is parsed for line numbers.
func TestALargeListOfKubectlIsRead(t *testing.T) {
	var b strings.Builder
	b.WriteString("apiVersion: v1\nkind: List\nitems:\n")
	image := "    - names: [registry.example.com/" + strings.Repeat("a", 400) + "]\n"
	for i := 0; b.Len() < strictyaml.MaxBytes+1000; i++ {
		fmt.Fprintf(&b, "- apiVersion: v1\n  kind: Node\n  metadata: {name: cp-%d, labels: {zone: a}}\n  status:\n    images:\n%s", i, strings.Repeat(image, 100))
	}
	path := filepath.Join(t.TempDir(), "nodes.yaml")
	if err := os.WriteFile(path, []byte(b.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	loaded, err := Load(path)
	nodes := loaded.Nodes
	if err != nil || len(nodes) < 200 || nodes[200].Name != "cp-200" || nodes[200].Labels["zone"] != "a" {
		t.Errorf("%d nodes, %v", len(nodes), err)
	}
	b.WriteString("- apiVersion: v1\n  kind: Node\n  metadata: {name: cp-1}\n")
	if err := os.WriteFile(path, []byte(b.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(path); err == nil || !strings.Contains(err.Error(), path+": items[") || !strings.Contains(err.Error(), `duplicate name "cp-1", first used in items[1]`) {
		t.Error(err)
	}
}

func TestAFileThatIsNotThereSaysHowToMakeIt(t *testing.T) {
	path := filepath.Join(t.TempDir(), "nodes.yaml")
	if _, err := Load(path); err == nil || !strings.Contains(err.Error(), "kubectl get nodes -o yaml > "+path) {
		t.Error(err)
	}
	if err := os.WriteFile(path, []byte("kind: Inventory\napiVersion: perch/v1alpha1\nnodes:\n- nam: a\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(path); err == nil || !strings.HasPrefix(err.Error(), path+" line 4: nodes[0].nam: unknown field") {
		t.Error(err)
	}
}
