package repocmd

import (
	"slices"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
)

// collectGuardWarnings returns warnings about anything that makes guards ineffective for set: overly broad overrides and
// images without a version. It also warns about hazards of emulation that the guards cannot be sure of.
func collectGuardWarnings(fleet nodeselect.Fleet, set render.Manifests) []string {
	return slices.Concat(guard.OverrideWarnings(fleet.Overrides, set), guard.VersionWarnings(set), guard.EmulationWarnings(set))
}

// collectGuardWarningsByNode returns each guard warning once, with the nodes that it applies to.
func collectGuardWarningsByNode(nodes []nodeselect.Node, s *renderedFleet) []finding {
	var found findingSet
	byDigest := map[string][]string{} // Warnings are cached because many nodes have the same manifests.
	for _, node := range nodes {
		set, isValid := s.sets[node.Name]
		if !isValid {
			continue
		}
		digest := set.Digest()
		if _, isKnown := byDigest[digest]; !isKnown {
			byDigest[digest] = collectGuardWarnings(s.fleet, set)
		}
		for _, message := range byDigest[digest] {
			warning := found.getOrAdd(message, finding{Message: message})
			warning.Nodes = append(warning.Nodes, node.Name)
		}
	}
	return found.list()
}

// collectGuardWarningsByOverlay is like collectGuardWarningsByNode, but needs no inventory: it treats each overlay as the
// complete set of a node's manifests.
func collectGuardWarningsByOverlay(fleet nodeselect.Fleet, sets map[string]render.Manifests) []finding {
	var found findingSet
	for _, overlay := range fleet.Overlays {
		for _, message := range collectGuardWarnings(fleet, sets[overlay.Path]) {
			found.add("", "", finding{Message: message})
		}
	}
	return found.list()
}
