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

// Node is a node as described by its agent configuration. It has only the configured labels. Neither
// kubernetes.io/hostname nor a role label is implied, because the Node object may be unreachable or may not exist yet.
type Node struct {
	// Name is the name of the node, as in its Node object.
	Name string `json:"name,omitempty"`
	// Labels are matched by the node selectors of the fleet file. An agent uses only the labels in its own
	// configuration; labels in the fleet file serve only to check the repository.
	Labels map[string]string `json:"labels,omitempty"`
	// Vars holds the values of ${node.KEY} by key. A value in the fleet file takes precedence over one in the agent
	// configuration.
	Vars Vars `json:"vars,omitempty"`
}

// Validate checks that the name and labels are valid for a Kubernetes Node, and checks the variables. The error is of
// type strictyaml.Problems, with the fields name, labels[KEY], vars and vars[KEY].
func (n Node) Validate() error {
	var ps strictyaml.Problems
	for _, msg := range validation.IsDNS1123Subdomain(n.Name) {
		ps.Add("name", "%q: %s", n.Name, msg)
	}
	for _, key := range slices.Sorted(maps.Keys(n.Labels)) {
		field := "labels[" + key + "]"
		for _, msg := range validation.IsQualifiedName(key) {
			ps.Add(field, "invalid key: %s", msg)
		}
		for _, msg := range validation.IsValidLabelValue(n.Labels[key]) {
			ps.Add(field, "%q: %s", n.Labels[key], msg)
		}
	}
	return append(ps, n.Vars.findProblems()...).Err()
}

// String returns the name and labels, such as `"cp-1" (role=control-plane,zone=a)`.
func (n Node) String() string {
	if len(n.Labels) == 0 {
		return fmt.Sprintf("%q (no labels)", n.Name)
	}
	return fmt.Sprintf("%q (%s)", n.Name, labels.FormatLabels(n.Labels))
}

// Select returns the paths of the overlays that apply to a node, in file order and without duplicates.
//
// It returns an error if no overlay matches, unless AllowEmpty is set. An empty result must never be mistaken for an
// instruction to remove every Pod.
func (f Fleet) Select(n Node) ([]string, error) {
	var paths []string
	for i, o := range f.Overlays {
		ok, err := o.Matches(n)
		if err != nil {
			return nil, fmt.Errorf("fleet file %s: overlays[%d]: %w", File, i, err)
		}
		if ok && !slices.Contains(paths, o.Path) {
			paths = append(paths, o.Path)
		}
	}
	if len(paths) == 0 && !f.AllowEmpty {
		noMatch := &NoMatchError{Node: n}
		for _, o := range f.Overlays {
			noMatch.Wants = append(noMatch.Wants, o.Path+" requires "+o.DescribeRequirements())
		}
		return nil, noMatch
	}
	return paths, nil
}

// NoMatchError is returned when no overlay matches a node.
type NoMatchError struct {
	Node Node
	// Wants describes the requirements of each overlay, such as "overlays/edge requires a name matching edge-*".
	Wants []string
}

// Error describes the node and the requirements of each overlay.
func (e *NoMatchError) Error() string {
	details := ": no overlays are defined"
	if len(e.Wants) > 0 {
		details = "\n  " + strings.Join(e.Wants, "\n  ")
	}
	return fmt.Sprintf("fleet file %s: no overlay matches node %s%s\n", File, e.Node, details) +
		"set node.labels in this node's agent configuration, or set allowEmpty: true in the fleet file to allow nodes without an overlay"
}
