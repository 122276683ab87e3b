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

// This file predicts which changes between two revisions nodes would refuse, so that a pipeline can say so before the
// merge.

// refusals returns the guards' objections to changing each node from old to next.
func refusals(nodes []nodeselect.Node, old, next *survey, kubelet kubeletVersion) []finding {
	var found findings
	known := map[string][]guard.Objection{} // many nodes have the same two sets
	for _, node := range nodes {
		before, after := old.sets[node.Name], next.sets[node.Name]
		if len(before) == 0 || len(after) == 0 {
			continue
		}
		key := before.Digest() + after.Digest()
		if _, is := known[key]; !is {
			known[key] = objections(before, after, next.fleet, kubelet)
		}
		for _, o := range known[key] {
			found.add(node.Name, "", objected(o))
		}
	}
	return found.list()
}

func objections(before, after render.Manifests, fleet nodeselect.Fleet, kubelet kubeletVersion) []guard.Objection {
	return guard.Standing(guard.Objections(guard.Change{Before: before, After: after, Kubelet: string(kubelet)}), fleet.Overrides)
}

func objected(o guard.Objection) finding {
	return finding{Message: fmt.Sprintf("the nodes refuse this change: %s: %s: %s; to make it all the same, add to the overrides of %s: {guard: %s, of: %q}", o.Guard, o.Of, o.Reason, nodeselect.File, o.Guard, o.Of)}
}

// refusedByOverlay is refusals without an inventory: each overlay counts as the whole set of a node.
func refusedByOverlay(old, next map[string]render.Manifests, fleet nodeselect.Fleet, kubelet kubeletVersion) (found []finding) {
	found = []finding{} // none is no null in JSON
	for _, overlay := range fleet.Overlays {
		before, after := old[overlay.Path], next[overlay.Path]
		if len(before) == 0 || len(after) == 0 {
			continue
		}
		for _, o := range objections(before, after, fleet, kubelet) {
			if o.Guard == nodeselect.LastControlPlanePod { // it may have gone to another overlay of the same nodes
				continue
			}
			f := objected(o)
			f.Nodes, f.Message = []string{}, overlay.Path+": "+f.Message
			found = append(found, f)
		}
	}
	return found
}

// byOverlay renders each overlay of another revision by itself. One that was not there, or not valid, is left out; of the latter it warns.
func byOverlay(ctx context.Context, before side, fleet nodeselect.Fleet) (sets map[string]render.Manifests, warnings []finding, err error) {
	sets = map[string]render.Manifests{}
	for _, overlay := range fleet.Overlays {
		if _, err := fs.Stat(before.tree, overlay.Path); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		set, err := render.Overlays(ctx, before.tree, []string{overlay.Path}, defaultNodeName(overlay))
		if errors.Is(err, gitsrc.ErrDamagedCache) {
			return nil, nil, fmt.Errorf("--since: %w", err)
		} else if err != nil {
			warnings = append(warnings, finding{Revision: before.Revision, Nodes: []string{}, Message: overlay.Path + ": " + notChecked})
			continue
		}
		sets[overlay.Path] = set
	}
	return sets, warnings, nil
}

// notChecked is what is said of a revision that is broken itself.
const notChecked = "is broken there, so nobody can tell whether nodes would refuse what has changed since"

// unchecked warns of the nodes for which the other revision is broken.
func unchecked(revision string, nodes []nodeselect.Node, old, next *survey) []finding {
	var found findings
	for _, node := range nodes {
		if _, valid := next.sets[node.Name]; valid && old.broken(node.Name) {
			found.add(node.Name, "", finding{Message: "the repository " + notChecked + "; perch diff says what is wrong"})
		}
	}
	return at(revision, found.list())
}

// since opens the revision to compare with, if there is one.
func since(revision, dir string) (before side, err error) {
	if revision == "" {
		return before, nil
	}
	repository, err := gitsrc.OpenRepository(dir, ciLimits)
	if err == nil {
		before, err = openSide(repository, revision, dir)
	}
	if err != nil {
		return before, fmt.Errorf("--since: %w", err)
	}
	return before, nil
}
