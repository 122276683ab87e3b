package scaffold

import (
	"context"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// tryUpgradeBase moves the fields that an upgrade has added or removed from the node's patches to the shared Pods. It does
// so once patching the remaining nodes takes fewer changes, so no such patch is left after the last node's upgrade.
func (i *importer) tryUpgradeBase(ctx context.Context, o *overlay, pods podVersions) {
	fleet, err := readFleet(i.tree)
	if err != nil {
		return
	}
	shared := slices.DeleteFunc(o.readSources().pods, func(pod sourcePod) bool {
		return strings.HasPrefix(pod.file, o.directory+"/") || hasUnlistedUsers(i.tree, fleet, pod.file)
	})
	upgraded := i.clone()
	if !upgraded.upgradePods(shared, i.node.Name, pods) {
		return
	}
	before, err := i.renderFleet(ctx)
	if err != nil {
		return
	}
	for _, node := range fleet.Nodes {
		set, isRendered := before[node.Name]
		if !isRendered {
			return
		}
		if node.Name == i.node.Name {
			node = i.node
		}
		if err := i.rebaseNode(ctx, &upgraded, fleet, node, set); err != nil {
			return
		}
	}
	if upgraded.countPatchChanges(fleet) < i.countPatchChanges(fleet) && upgraded.preserves(ctx, before) {
		i.tree = upgraded.tree
		i.BaseUpgraded = true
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
