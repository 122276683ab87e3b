package scaffold

import (
	"context"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// upgradeBase calls tryUpgradeBase after all nodes are imported into tree, and returns the resulting tree. An attempt renders
// the whole fleet, so only the last of the nodes that patch the same Pods makes one.
func upgradeBase(ctx context.Context, tree layeredFS, results []Repository) layeredFS {
	attempted := map[string]bool{}
	for i := range slices.Backward(results) {
		r := &results[i]
		if r.upgrade == nil || attempted[r.upgrade.formatPatchedPods()] {
			continue
		}
		attempted[r.upgrade.formatPatchedPods()] = true
		r.tree = tree
		r.tryUpgradeBase(ctx)
		tree = r.tree
	}
	return tree
}

// formatPatchedPods lists the running Pods that need a patch.
func (v podVersions) formatPatchedPods() string {
	var names []string
	for _, m := range v.running {
		if unpatched := v.unpatched.Of(m.File); unpatched != nil && unpatched.Digest != m.Digest {
			names = append(names, m.String())
		}
	}
	return strings.Join(names, " ")
}

// tryUpgradeBase moves the fields that an upgrade has added or removed from the node's patches to the shared Pods. It does
// so once patching the remaining nodes takes fewer changes, so no such patch is left after the last node's upgrade.
func (r *Repository) tryUpgradeBase(ctx context.Context) {
	fleet, err := readFleet(r.tree)
	if err != nil || r.upgrade == nil {
		return
	}
	shared := slices.DeleteFunc(readSources(r.tree, selectOverlays(fleet, r.Node)...).pods, func(pod sourcePod) bool {
		return strings.HasPrefix(pod.file, ownOverlay(r.Node.Name)+"/") || hasUnlistedUsers(r.tree, fleet, pod.file)
	})
	upgraded := r.clone()
	if !upgraded.upgradePods(shared, r.Node.Name, *r.upgrade) {
		return
	}
	before, err := r.renderFleet(ctx)
	if err != nil {
		return
	}
	for _, node := range fleet.Nodes {
		set, isRendered := before[node.Name]
		if !isRendered {
			return
		}
		if node.Name == r.Node.Name {
			node = r.Node
		}
		if err := r.rebaseNode(ctx, &upgraded, fleet, node, set); err != nil {
			return
		}
	}
	if upgraded.countPatchChanges(fleet) < r.countPatchChanges(fleet) && upgraded.preserves(ctx, before) {
		r.tree = upgraded.tree
		r.BaseUpgraded = true
	}
}

// rebaseNode patches a node's overlay in upgraded so that it renders pods, as it does in r.
func (r *Repository) rebaseNode(ctx context.Context, upgraded *Repository, fleet nodeselect.Fleet, node nodeselect.Node, pods render.Manifests) error {
	i := newImporter(r, Node{Node: node, Manifests: pods})
	o, err := i.openOwnOverlay(fleet)
	if err != nil || i.home == "" {
		return err
	}
	o.pinRequiredPatches(ctx, pods)
	i.Repository = upgraded
	_, err = i.saveOverlay(ctx, o.in(upgraded), pods, pods)
	return err
}

// countPatchChanges returns the size of the generated patches of all nodes.
func (r *Repository) countPatchChanges(fleet nodeselect.Fleet) int {
	count := 0
	for _, node := range fleet.Nodes {
		if o, err := openOverlay(r, node.Name); err == nil {
			count += o.countChanges()
		}
	}
	return count
}
