// Package nodeselect selects the overlays for a node and determines when, and after which other nodes, it may change.
// It performs no I/O.
//
// It parses the fleet file, which is perch.yaml at the root of the repository or in the directory of a cluster:
//
//	apiVersion: perch/v1alpha1
//	kind: Fleet
//	overlays:
//	- path: overlays/control-plane
//	  nodeSelector: {matchLabels: {node-role.kubernetes.io/control-plane: ""}}
//	- path: overlays/edge
//	  nodeNames: ["edge-*"]
//
// An overlay applies to a node if its nodeSelector matches the node's labels and one of its nodeNames matches the
// node's name. An omitted field matches every node.
//
// The fleet file can list nodes with their variables, to which manifests and ConfigMaps refer as ${node.KEY}:
//
//	nodes:
//	- name: cp-1
//	  vars: {ip: 10.0.0.11}
//
// It can override a guard that blocks a change. The guard's error message includes the lines to add:
//
//	overrides:
//	- guard: EtcdVersion
//	  of: "kube-system/etcd 3.7.3 -> 3.6.16"
//	  reason: The downgrade is enabled on the cluster.
//
// It can define maintenance windows. A node without a matching window may change at any time, and a node with several
// may change while any of them is open. A commit that is marked urgent in its message (gitsrc.Commit.Urgent) does not
// wait, provided that the fleet file in that commit allows it:
//
//	windows:
//	- nodeSelector: {matchLabels: {node-role.kubernetes.io/control-plane: ""}}
//	  schedule: "0 2 * * 6"
//	  duration: 4h
//	  timeZone: Europe/Berlin
//	allowUrgent: true
//
// It can also define the rollout order and how many nodes change at once. Agents that do not coordinate through a
// cluster decide independently:
//
//	rollout:
//	  groups:
//	  - name: canary
//	    nodeNames: ["cp-1"]
//	    soak: 10m
//	  - name: control-plane
//	    nodeSelector: {matchLabels: {node-role.kubernetes.io/control-plane: ""}}
//	    maxUnavailable: 1
package nodeselect

import (
	"encoding/json"
	"strings"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// File is the name of the fleet file.
const File = "perch.yaml"

// APIVersion and Kind identify a fleet file.
const (
	APIVersion = "perch/v1alpha1"
	Kind       = "Fleet"
)

// Fleet is the content of the fleet file. It assigns overlays to nodes, overrides guards and controls when nodes may
// change.
type Fleet struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	// AllowEmpty allows a node without a matching overlay to run no managed Pods. By default this is an error, because
	// a mistyped label would remove a control plane.
	AllowEmpty bool      `json:"allowEmpty,omitempty"`
	Overlays   []Overlay `json:"overlays"`
	// Nodes lists the nodes and their variables. If this field is present, even if it is empty, ${node.name} and
	// ${node.KEY} are substituted in manifests and ConfigMaps. The list is also the default inventory.
	Nodes []Node `json:"nodes,omitzero"`
	// Overrides each allow one change that a guard would block.
	Overrides []Override `json:"overrides,omitempty"`
	// Maintenance lists the maintenance windows.
	Maintenance []Maintenance `json:"windows,omitempty"`
	// AllowUrgent allows the commit that contains this file to bypass closed windows if it is marked urgent.
	AllowUrgent bool `json:"allowUrgent,omitempty"`
	// AllowPlainSecrets allows overlays to render unencrypted Secrets. By default this is an error, because anyone with
	// read access to the repository can find them in its history.
	AllowPlainSecrets bool `json:"allowPlainSecrets,omitempty"`
	// Rollout defines the order in which nodes change and how many change at once. If it is nil, nodes change one at a
	// time.
	Rollout *Rollout `json:"rollout,omitempty"`
	// Agents holds the settings of the nodes' agents. Parse does not check them, because a mistake in them must not keep
	// a commit from the Pods.
	Agents json.RawMessage `json:"agents,omitempty"`
}

// Overlay is a kustomization directory and the nodes that it applies to.
type Overlay struct {
	// Path is slash-separated and relative to the directory of the fleet file.
	Path string `json:"path"`
	Nodes
}

// OverlayPaths returns the paths of all overlays, in file order.
func (f Fleet) OverlayPaths() []string {
	return lists.Map(f.Overlays, func(o Overlay) string { return o.Path })
}

// Parse parses and validates a fleet file. The error is of type strictyaml.FileError and lists every problem with its
// line and field.
func Parse(data []byte) (Fleet, error) {
	doc, _ := strictyaml.ParseSingle(data) // DecodePartial reports the error below.
	if kind, _ := doc.Scalar("kind"); kind == "AgentConfiguration" {
		return Fleet{}, strictyaml.FileError{File: File, Problems: strictyaml.Problems{{Line: doc.Line("kind"), Field: "kind",
			Message: "is AgentConfiguration: the agent configuration belongs on the node, at /etc/perch/perch.yaml; " +
				"the fleet file in the repository defines what the nodes run and must have kind " + Kind}}}
	}
	var f Fleet
	// Validate the decodable fields as well, so that all problems are reported at once.
	problems := strictyaml.DecodePartialWithText(data, &f, "nodes.vars")
	if f.Nodes == nil && doc.Line("nodes") > 0 {
		f.Nodes = []Node{} // A null value also enables substitution.
	}
	for i, p := range problems {
		// Use the whole remainder of the path, because most label keys contain dots.
		_, label, inSelector := strings.Cut(p.Field, ".nodeSelector.")
		isMisplacedLabel := inSelector && !strings.HasPrefix(label, "matchExpressions[")
		if p.IsUnknownField && p.Suggestion == "" && isMisplacedLabel {
			problems[i].Message += "; labels belong under matchLabels: nodeSelector: {matchLabels: {name: value}}"
		}
	}
	problems = append(problems, f.validate(doc, problems)...)
	if len(problems) > 0 {
		problems.Sort()
		return Fleet{}, strictyaml.FileError{File: File, Problems: problems}
	}
	return f, nil
}
