package strictyaml

import (
	"fmt"

	yaml "sigs.k8s.io/yaml/goyaml.v3"
)

// limitChecker checks the documents of one stream.
type limitChecker struct {
	root *yaml.Node
	// openAnchors holds the anchored nodes that enclose the current node.
	openAnchors map[*yaml.Node]bool
	// aliasedNodes counts the nodes that alias expansion has added to the current document.
	aliasedNodes int
	// earlierAliasedNodes counts those of the earlier documents.
	earlierAliasedNodes int
	meter               *aliasMeter
	problem             Problem
}

func newLimitChecker() *limitChecker {
	return &limitChecker{openAnchors: map[*yaml.Node]bool{}, meter: newAliasMeter(maxAliasedBytes)}
}

// check reports whether the next document stays within the limits when its aliases are expanded. It stops at the first
// violation, so detecting an alias bomb costs little more than parsing it.
func (c *limitChecker) check(root *yaml.Node) (Problem, bool) {
	c.root = root
	c.earlierAliasedNodes += c.aliasedNodes
	c.aliasedNodes = 0
	if c.walk(root, 0, false); c.problem.Message != "" {
		return c.problem, false
	}
	if alias := c.meter.findExcess(root); alias != nil {
		message := fmt.Sprintf("aliases expand to more than %d MiB; shorten the values that they repeat", maxAliasedBytes>>20)
		return Problem{Line: alias.Line, Message: message}, false
	}
	return Problem{}, true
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
	case c.aliasedNodes > maxAliasedNodes, c.earlierAliasedNodes > maxStreamAliasedNodes:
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
