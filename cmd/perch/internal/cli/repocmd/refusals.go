package repocmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
)

// This file predicts which changes between two revisions the nodes would refuse, so that CI can report them before a merge.

// findRefusals returns the guards' objections to changing each node from old to next.
func findRefusals(nodes []nodeselect.Node, old, next *renderedFleet, kubelet kubeletVersion) []finding {
	var found findingSet
	byDigests := map[string][]guard.Objection{} // Objections are cached because many nodes have the same change.
	for _, node := range nodes {
		before := old.sets[node.Name]
		after := next.sets[node.Name]
		if len(before) == 0 || len(after) == 0 {
			continue
		}
		key := before.Digest() + after.Digest()
		if _, isCached := byDigests[key]; !isCached {
			byDigests[key] = findObjections(before, after, next.fleet, kubelet)
		}
		for _, o := range byDigests[key] {
			found.add(node.Name, "", newRefusalFinding(o))
		}
	}
	return found.list()
}

func findObjections(before, after render.Manifests, fleet nodeselect.Fleet, kubelet kubeletVersion) []guard.Objection {
	return guard.RemoveOverridden(guard.Check(guard.Change{Before: before, After: after, KubeletVersion: string(kubelet)}), fleet.Overrides)
}

func newRefusalFinding(o guard.Objection) finding {
	return finding{Message: fmt.Sprintf("nodes would refuse this change: %s: %s: %s; "+
		"to force it, add this override to the fleet file (%s): {guard: %s, of: %q}", o.Guard, o.Of, o.Reason, nodeselect.File, o.Guard, o.Of)}
}

// findRefusalsByOverlay is like findRefusals, but needs no inventory: it treats each overlay as the complete set of a
// node's manifests.
func findRefusalsByOverlay(old, next map[string]render.Manifests, fleet nodeselect.Fleet, kubelet kubeletVersion) (found []finding) {
	found = []finding{} // An empty list must be encoded as [] in JSON.
	for _, overlay := range fleet.Overlays {
		before := old[overlay.Path]
		after := next[overlay.Path]
		if len(before) == 0 || len(after) == 0 {
			continue
		}
		for _, o := range findObjections(before, after, fleet, kubelet) {
			if o.Guard == nodeselect.LastControlPlanePod {
				// The Pod may have moved to another overlay of the same nodes.
				continue
			}
			f := newRefusalFinding(o)
			f.Nodes = []string{}
			f.Message = overlay.Path + ": " + f.Message
			found = append(found, f)
		}
	}
	return found
}

// renderByOverlay renders each overlay separately at an earlier revision. It skips overlays that did not exist, and skips
// invalid overlays with a warning.
func renderByOverlay(ctx context.Context, before revisionTree, fleet nodeselect.Fleet, node string, samples sampleVars) (sets map[string]render.Manifests, warnings []finding, err error) {
	oldFleet := readFleetFile(before.tree)
	sets = map[string]render.Manifests{}
	for _, overlay := range fleet.Overlays {
		if _, err := fs.Stat(before.tree, overlay.Path); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		name := chooseNodeName(node, overlay)
		set, err := render.OverlaysWithVariables(ctx, before.tree, []string{overlay.Path}, name, samples.variablesFor(oldFleet, name))
		if errors.Is(err, gitsrc.ErrDamagedCache) {
			return nil, nil, fmt.Errorf("--since: %w", err)
		}
		if err != nil {
			warnings = append(warnings, finding{Revision: before.Revision, Nodes: []string{}, Message: overlay.Path + ": " + notCheckedMessage})
			continue
		}
		sets[overlay.Path] = set
	}
	return sets, warnings, nil
}

// notCheckedMessage is the warning for a --since revision that is itself invalid.
const notCheckedMessage = "is invalid at this revision, so later changes cannot be checked against the guards"

// warnUncheckedNodes returns a warning for the nodes whose changes cannot be checked because the old revision is invalid.
func warnUncheckedNodes(revision string, nodes []nodeselect.Node, old, next *renderedFleet) []finding {
	var found findingSet
	for _, node := range nodes {
		if _, valid := next.sets[node.Name]; valid && old.isInvalidFor(node.Name) {
			found.add(node.Name, "", finding{Message: "the repository " + notCheckedMessage + "; run perch diff for details"})
		}
	}
	return setRevision(revision, found.list())
}

// openSinceRevision opens the revision given with --since. It returns the zero value if revision is empty.
func openSinceRevision(revision, dir string) (before revisionTree, err error) {
	if revision == "" {
		return before, nil
	}
	repository, err := gitsrc.OpenRepository(dir, fleetLimits)
	if err == nil {
		before, err = openRevision(repository, revision, dir)
	}
	if err != nil {
		return before, fmt.Errorf("--since: %w", err)
	}
	return before, nil
}
