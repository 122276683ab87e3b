// Package nodeselect says which overlays are for this node, and when and after which other nodes it may change. Pure.
//
// It reads the fleet repository's perch.yaml:
//
//	apiVersion: perch/v1alpha1
//	kind: Fleet
//	overlays:
//	- path: overlays/control-plane
//	  nodeSelector: {matchLabels: {node-role.kubernetes.io/control-plane: ""}}
//	- path: overlays/edge
//	  nodeNames: ["edge-*"]
//
// An overlay is for a node if its nodeSelector matches the node's labels and one of
// its nodeNames matches the node's name; what it does not give, matches.
//
// The file may also let a change pass that a node refuses; the refusal prints these lines:
//
//	overrides:
//	- guard: EtcdVersion
//	  of: "kube-system/etcd 3.7.3 -> 3.6.16"
//
// And it may say when nodes change. A node that no window is for may change at any time; one that several are for, while any
// of them is open. A commit whose message says so (gitsrc.Commit.Urgent) does not wait, if its own fleet file allows that:
//
//	windows:
//	- nodeSelector: {matchLabels: {node-role.kubernetes.io/control-plane: ""}}
//	  schedule: "0 2 * * 6"
//	  duration: 4h
//	  timeZone: Europe/Berlin
//	allowUrgent: true
//
// And in which order, and how many of them at once. Where the agents have no cluster to ask, each node decides for itself:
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
	"strings"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// File is the name of the fleet file, at the root of the repository.
const File = "perch.yaml"

// APIVersion and Kind identify a fleet file.
const (
	APIVersion = "perch/v1alpha1"
	Kind       = "Fleet"
)

// Fleet says which overlays are for which nodes, which objections of guards are overridden, and when nodes may change.
type Fleet struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	// AllowEmpty lets a node without an overlay run none of our Pods. Otherwise that is an error, since a mistyped
	// label would remove a control plane.
	AllowEmpty bool      `json:"allowEmpty,omitempty"`
	Overlays   []Overlay `json:"overlays"`
	// Overrides allow what a guard would refuse, one thing each.
	Overrides []Override `json:"overrides,omitempty"`
	// Maintenance says when nodes may change.
	Maintenance []Maintenance `json:"windows,omitempty"`
	// AllowUrgent lets a commit of this tree that calls itself urgent pass closed windows.
	AllowUrgent bool `json:"allowUrgent,omitempty"`
	// AllowPlainSecrets lets overlays render Secrets that are not encrypted. Otherwise that is an error: Git keeps them for everybody who can read it.
	AllowPlainSecrets bool `json:"allowPlainSecrets,omitempty"`
	// Rollout says in which order nodes change, and how many at once. Without it they change one at a time.
	Rollout *Rollout `json:"rollout,omitempty"`
}

// Overlay is one folder with a kustomization, and the nodes that it is for.
type Overlay struct {
	Path string `json:"path"` // slash-separated, relative to the root of the repository
	Nodes
}

// Parse reads a perch.yaml. The error is of type strictyaml.FileProblems and holds
// everything that is wrong, each with its line and field.
func Parse(data []byte) (Fleet, error) {
	doc, _ := strictyaml.Single(data) // DecodeRest says what is wrong with it
	if kind, _ := doc.Scalar("kind"); kind == "AgentConfiguration" {
		return Fleet{}, strictyaml.FileProblems{File: File, Problems: strictyaml.Problems{{Line: doc.Line("kind"), Field: "kind",
			Message: "is AgentConfiguration: this file configures the agent of one node, and lies there as /etc/perch/perch.yaml; the perch.yaml of a repository says what the nodes run, and its kind is " + Kind}}}
	}
	var f Fleet
	problems := strictyaml.DecodeRest(data, &f) // the rest is checked as well, to report all mistakes at once
	for i, p := range problems {
		_, label, inSelector := strings.Cut(p.Field, ".nodeSelector.") // most labels have dots in them
		if p.Message == "unknown field" && inSelector && !strings.HasPrefix(label, "matchExpressions[") {
			problems[i].Message += "; labels stand below matchLabels: nodeSelector: {matchLabels: {name: value}}"
		}
	}
	problems = append(problems, f.problems(doc, problems)...)
	if len(problems) > 0 {
		problems.Sort()
		return Fleet{}, strictyaml.FileProblems{File: File, Problems: problems}
	}
	return f, nil
}
