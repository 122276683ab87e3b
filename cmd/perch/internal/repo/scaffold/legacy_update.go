package scaffold

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/standin"
)

// This file updates a node in the layout that perch init generated in releases 0.1.0 and 0.2.0.

// updateLegacyNode updates the overlay of a node that is already in the repository, for example after "kubeadm upgrade" or a disk
// replacement. The manifests of other nodes do not change.
func updateLegacyNode(ctx context.Context, existing fs.FS, fleet nodeselect.Fleet, node nodeselect.Node, manifests render.Manifests) (Repository, error) {
	r := newRepository(existing, node)
	r.IsUpdate = true
	previous, err := renderOverlays(ctx, existing, []string{r.Overlay}, node)
	if err != nil {
		return Repository{}, fmt.Errorf("%w; correct %s, and run init again", err, r.Overlay)
	}
	others := fleet
	others.Overlays = slices.DeleteFunc(slices.Clone(fleet.Overlays), func(o nodeselect.Overlay) bool { return o.Path == r.Overlay })
	running, podsToStart, err := subtractOtherOverlays(ctx, existing, others, node, manifests)
	if err != nil {
		return Repository{}, err
	}
	r.PodsToStart = podsToStart
	unpatched, err := r.updateLegacyOverlay(ctx, node.Name, previous, running)
	if err != nil {
		return Repository{}, err
	}
	versions := podVersions{previous: previous, unpatched: unpatched, running: r.withoutPending(running)}
	if upgraded := r.tryUpgradeLegacyBase(ctx, others, node.Name, versions); upgraded != nil {
		r = *upgraded
	}
	return r, nil
}

// updateLegacyOverlay updates the node's overlay to render the running Pods. It returns the overlay's Pods as rendered without
// generated patches.
func (r *Repository) updateLegacyOverlay(ctx context.Context, node string, previous, running render.Manifests) (render.Manifests, error) {
	o, err := openOverlay(r, node)
	if err != nil {
		return nil, err
	}
	o.pinRequiredPatches(ctx, previous)
	adopted := r.recordPending(previous, running)
	slots, err := readSlots(r.tree)
	if err != nil {
		return nil, err
	}
	r.Values = extractValues(slots, node, running)
	hasNewValues, err := o.updateValues(extractValues(slots, node, previous), extractValues(slots, node, adopted))
	if err != nil {
		return nil, err
	}
	var changed render.Manifests
	for _, m := range adopted {
		o.includePod(m)
		old := previous.Of(m.File)
		isChanged := old == nil || old.Digest != m.Digest
		if isChanged || hasNewValues {
			changed = append(changed, m)
		}
	}
	unpatched, err := o.renderUnpatched(ctx)
	if err != nil {
		return nil, fmt.Errorf("render %s with this node's values: %w", r.Overlay, err)
	}
	if err := o.adopt(unpatched, changed); err != nil {
		return nil, err
	}
	for _, m := range previous {
		switch {
		case running.Of(m.File) != nil, standin.IsStandIn(m.Pod):
		case isControlPlane(m):
			o.excludePod(m.Namespace, m.Name)
		default:
			// After a disk replacement, the node lacks the Pods that exist only in the repository.
			r.PodsToStart = append(r.PodsToStart, m.String())
		}
	}
	r.addMissing(previous, adopted, nil)
	r.addMissing(unpatched, adopted, nil)
	return unpatched, o.save(ctx, adopted)
}

// tryUpgradeLegacyBase returns a copy of the repository with the node's upgrade applied to the base, or nil if the base should
// stay unchanged. While only a few nodes are upgraded, those nodes have patches. The base is upgraded once patching the
// remaining nodes takes fewer changes, so no patches are left after the last node's upgrade.
func (r *Repository) tryUpgradeLegacyBase(ctx context.Context, others nodeselect.Fleet, node string, pods podVersions) *Repository {
	upgraded := r.clone()
	if !upgraded.upgradePods(readBasePods(r.tree), node, pods) {
		return nil
	}
	nodeEntry := nodeselect.Overlay{Path: r.Overlay}
	nodeEntry.NodeNames = []string{node}
	growth := 0
	for _, entry := range append([]nodeselect.Overlay{nodeEntry}, others.Overlays...) {
		name := path.Base(entry.Path)
		before, err := renderOverlays(ctx, r.tree, []string{entry.Path}, r.findNode(name))
		if err != nil {
			return nil
		}
		if entry.Path == path.Join(overlaysDir, name) && slices.Equal(entry.NodeNames, []string{name}) {
			added, err := r.rebaseLegacyOverlay(ctx, &upgraded, name, before)
			if err != nil {
				return nil
			}
			growth += added
		}
		after, err := renderOverlays(ctx, upgraded.tree, []string{entry.Path}, r.findNode(name))
		if err != nil || after.Digest() != before.Digest() {
			return nil
		}
	}
	if growth >= 0 {
		return nil
	}
	upgraded.BaseUpgraded = true
	return &upgraded
}

// rebaseLegacyOverlay patches a node's overlay in upgraded so that it renders the same Pods as in r. It returns the increase in
// the number of patch changes, which may be negative.
func (r *Repository) rebaseLegacyOverlay(ctx context.Context, upgraded *Repository, node string, pods render.Manifests) (int, error) {
	o, err := openOverlay(r, node)
	if err != nil {
		return 0, err
	}
	before := o.countChanges()
	o.pinRequiredPatches(ctx, pods)
	o.repository = upgraded
	unpatched, err := o.renderUnpatched(ctx)
	if err != nil {
		return 0, err
	}
	if err := o.adopt(unpatched, pods); err != nil {
		return 0, err
	}
	if err := o.save(ctx, pods); err != nil {
		return 0, err
	}
	if o, err = openOverlay(upgraded, node); err != nil {
		return 0, err
	}
	return o.countChanges() - before, nil
}
