package nodeselect

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// Node is this node as its agent's configuration describes it. Labels are those and no
// others: neither kubernetes.io/hostname nor a role is implied, since the node's object,
// which has them, may be unreachable or not exist yet.
type Node struct {
	Name   string            `json:"name,omitempty"`
	Labels map[string]string `json:"labels,omitempty"`
}

// Validate says whether the name and the labels could be those of a Node of Kubernetes.
// The error is of type strictyaml.Problems; its fields are name and labels[KEY].
func (n Node) Validate() error {
	var ps strictyaml.Problems
	for _, msg := range validation.IsDNS1123Subdomain(n.Name) {
		ps.Add("name", "%q: %s", n.Name, msg)
	}
	for _, key := range slices.Sorted(maps.Keys(n.Labels)) {
		field := "labels[" + key + "]"
		for _, msg := range validation.IsQualifiedName(key) {
			ps.Add(field, "the key: %s", msg)
		}
		for _, msg := range validation.IsValidLabelValue(n.Labels[key]) {
			ps.Add(field, "%q: %s", n.Labels[key], msg)
		}
	}
	return ps.Err()
}

// String gives name and labels: `cp-1 (role=control-plane,zone=a)`.
func (n Node) String() string {
	if len(n.Labels) == 0 {
		return fmt.Sprintf("%q (no labels)", n.Name)
	}
	return fmt.Sprintf("%q (%s)", n.Name, labels.FormatLabels(n.Labels))
}

// Select returns the paths of the overlays for a node, in the order of the file, each once.
//
// That there is none is an error unless the fleet allows it: an empty result must never be
// taken for an instruction to remove every Pod.
func (f Fleet) Select(n Node) ([]string, error) {
	var paths []string
	for i, o := range f.Overlays {
		ok, err := o.matches(n)
		if err != nil {
			return nil, fmt.Errorf("%s: overlays[%d]: %w", File, i, err)
		}
		if ok && !slices.Contains(paths, o.Path) {
			paths = append(paths, o.Path)
		}
	}
	if len(paths) == 0 && !f.AllowEmpty {
		none := &NoMatchError{Node: n}
		for _, o := range f.Overlays {
			none.Wants = append(none.Wants, o.Path+" wants "+o.wants())
		}
		return nil, none
	}
	return paths, nil
}

// NoMatchError says that no overlay is for a node, and what each one wants.
type NoMatchError struct {
	Node  Node
	Wants []string // such as "overlays/edge wants a name like edge-*"
}

// Error says what to compare.
func (e *NoMatchError) Error() string {
	wants := ": it lists none"
	if len(e.Wants) > 0 {
		wants = "\n  " + strings.Join(e.Wants, "\n  ")
	}
	return fmt.Sprintf("%s: no overlay is for node %s%s\n", File, e.Node, wants) +
		"set node.labels in the agent's own configuration on this node, or allowEmpty: true here to let a node run none"
}
