package strictyaml

import (
	"fmt"

	yaml "sigs.k8s.io/yaml/goyaml.v3"
)

// checkLimits reports whether a document stays within maxDepth and maxAliasedNodes when its aliases are expanded. It
// stops at the first violation, so detecting an alias bomb costs little more than parsing it.
func checkLimits(root *yaml.Node) (Problem, bool) {
	c := limitChecker{root: root, openAnchors: map[*yaml.Node]bool{}}
	c.walk(root, 0, false)
	return c.problem, c.problem.Message == ""
}

// limitChecker holds the state of one checkLimits traversal.
type limitChecker struct {
	root *yaml.Node
	// openAnchors holds the anchored nodes that enclose the current node.
	openAnchors map[*yaml.Node]bool
	// aliasedNodes counts the nodes that alias expansion has added.
	aliasedNodes int
	problem      Problem
}

// walk visits n and its descendants until it finds a problem. inAlias is true if n was reached through an alias.
func (c *limitChecker) walk(n *yaml.Node, depth int, inAlias bool) {
	if inAlias {
		c.aliasedNodes++
	}
	inAlias = inAlias || n.Kind == yaml.AliasNode
	n = resolveAlias(n)
	reason := ""
	switch {
	case c.aliasedNodes > maxAliasedNodes:
		n = c.root
		reason = "aliases expand to too many nodes"
	case depth > maxDepth:
		reason = fmt.Sprintf("nesting exceeds %d levels", maxDepth)
	case c.openAnchors[n]:
		reason = fmt.Sprintf("anchor %q contains itself", n.Anchor)
	}
	if reason != "" {
		c.problem = Problem{Line: n.Line, Message: "invalid YAML: " + reason}
		return
	}
	if n.Anchor != "" {
		c.openAnchors[n] = true
		defer delete(c.openAnchors, n)
	}
	for _, child := range n.Content {
		if c.walk(child, depth+1, inAlias); c.problem.Message != "" {
			return
		}
	}
}
