package repocmd

import (
	"slices"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
)

// guardWarnings returns the reasons why guards cannot protect a node with these Pods: broad overrides, and images without a version.
func guardWarnings(fleet nodeselect.Fleet, set render.Manifests) []string {
	return slices.Concat(guard.OverrideWarnings(fleet.Overrides, set), guard.VersionWarnings(set))
}

// guardWarningsByNode returns each of these warnings once, with the nodes that it applies to.
func guardWarningsByNode(nodes []nodeselect.Node, s *survey) []finding {
	var found findings
	byDigest := map[string][]string{} // Many nodes have the same set.
	for _, node := range nodes {
		set, isValid := s.sets[node.Name]
		if !isValid {
			continue
		}
		digest := set.Digest()
		if _, isKnown := byDigest[digest]; !isKnown {
			byDigest[digest] = guardWarnings(s.fleet, set)
		}
		for _, message := range byDigest[digest] {
			warning := found.one(message, finding{Message: message})
			warning.Nodes = append(warning.Nodes, node.Name)
		}
	}
	return found.list()
}

// guardWarningsByOverlay is guardWarningsByNode without an inventory: each overlay counts as the whole set of a node.
func guardWarningsByOverlay(fleet nodeselect.Fleet, sets map[string]render.Manifests) []finding {
	var found findings
	for _, overlay := range fleet.Overlays {
		for _, message := range guardWarnings(fleet, sets[overlay.Path]) {
			found.add("", "", finding{Message: message})
		}
	}
	return found.list()
}
