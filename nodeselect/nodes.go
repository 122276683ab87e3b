package nodeselect

import (
	"fmt"
	"path"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// Nodes selects the nodes whose labels match the selector and whose names match one of the patterns. An omitted field
// matches every node, but if both are omitted, no node matches.
type Nodes struct {
	// NodeSelector matches the node's labels. An empty selector ({}) matches every node.
	NodeSelector *metav1.LabelSelector `json:"nodeSelector,omitempty"`
	// NodeNames lists path.Match patterns, one of which must match the node's name.
	NodeNames []string `json:"nodeNames,omitempty"`
}

// Matches reports whether a node is selected.
func (ns Nodes) Matches(n Node) (bool, error) {
	if ns.NodeSelector == nil && len(ns.NodeNames) == 0 {
		return false, nil
	}
	if ns.NodeSelector != nil {
		selector, err := metav1.LabelSelectorAsSelector(ns.NodeSelector)
		if err != nil {
			return false, fmt.Errorf("nodeSelector: %w", err)
		}
		if !selector.Matches(labels.Set(n.Labels)) {
			return false, nil
		}
	}
	if len(ns.NodeNames) == 0 {
		return true, nil
	}
	for _, pattern := range ns.NodeNames {
		ok, err := path.Match(pattern, n.Name)
		if err != nil {
			return false, fmt.Errorf("nodeNames: %q: %w", pattern, err)
		}
		if ok {
			return true, nil
		}
	}
	return false, nil
}

// DescribeRequirements returns a phrase such as "labels role=edge and a name matching edge-*".
func (ns Nodes) DescribeRequirements() string {
	var parts []string
	if ns.NodeSelector != nil {
		s := metav1.FormatLabelSelector(ns.NodeSelector)
		if s == "<none>" {
			s = "any"
		}
		parts = append(parts, "labels "+s)
	}
	if len(ns.NodeNames) > 0 {
		parts = append(parts, "a name matching "+strings.Join(ns.NodeNames, " or "))
	}
	return strings.Join(parts, " and ")
}

// FindProblems returns the problems of the selection, which is at the given field of the fleet file.
func (ns Nodes) FindProblems(field string) strictyaml.Problems {
	var v validator
	v.validateNodes(field, ns)
	return v.problems
}

func (v *validator) validateNodes(field string, ns Nodes) {
	isEmpty := ns.NodeSelector == nil && len(ns.NodeNames) == 0
	isReported := v.invalidFields[field+".nodeNames"] || v.invalidFields[field+".nodeSelector"]
	if isEmpty && !isReported {
		v.add(field, "must set nodeSelector or nodeNames; use nodeSelector: {} to match every node")
	}
	if ns.NodeSelector != nil {
		// The error identifies the invalid key, operator or value and gives the reason.
		if _, err := metav1.LabelSelectorAsSelector(ns.NodeSelector); err != nil {
			v.add(field+".nodeSelector", "%v", err)
		}
	}
	for i, pattern := range ns.NodeNames {
		field := fmt.Sprintf("%s.nodeNames[%d]", field, i)
		if pattern == "" {
			v.add(field, "must not be empty; use \"*\" to match every node")
		} else if _, err := path.Match(pattern, ""); err != nil {
			v.add(field, "invalid pattern %q: %v", pattern, err)
		}
	}
}
