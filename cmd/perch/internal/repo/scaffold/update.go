package scaffold

import (
	"context"
	"fmt"
	"io/fs"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/standin"
)

// updateNode updates the overlay of a node that is already in the repository, for example after "kubeadm upgrade" or a disk
// replacement. The manifests of other nodes do not change.
func updateNode(ctx context.Context, existing fs.FS, fleet nodeselect.Fleet, node nodeselect.Node, manifests render.Manifests) (Repository, error) {
	r := newRepository(existing, map[string][]byte{}, node.Name)
	r.IsUpdate = true
	previous, err := render.Overlays(ctx, existing, []string{r.Overlay}, node.Name)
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
	unpatched, err := r.updateOverlay(ctx, node.Name, previous, running)
	if err != nil {
		return Repository{}, err
	}
	versions := podVersions{previous: previous, unpatched: unpatched, running: r.withoutPending(running)}
	if upgraded := r.tryUpgradeBase(ctx, others, node.Name, versions); upgraded != nil {
		r = *upgraded
	}
	err = r.describeOverlay(node.Name, running)
	return r, err
}

// updateOverlay updates the node's overlay to render the running Pods. It returns the overlay's Pods as rendered without
// generated patches.
func (r *Repository) updateOverlay(ctx context.Context, node string, previous, running render.Manifests) (render.Manifests, error) {
	o, err := openOverlay(r, node)
	if err != nil {
		return nil, err
	}
	o.pinRequiredPatches(ctx, previous)
	for _, m := range previous {
		if got := running.Of(m.File); got != nil && isPending(m, *got) {
			r.PendingPods = append(r.PendingPods, m.String())
		}
	}
	slots, err := readSlots(r.tree)
	if err != nil {
		return nil, err
	}
	adopted := r.withoutPending(running)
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
		case running.Of(m.File) != nil, isStandIn(m):
		case len(controlplane.Detect(m.Pod)) > 0:
			// kubeadm writes every component that a node should run, and an etcd that starts without data could
			// bootstrap a second cluster.
			o.excludePod(m.Namespace, m.Name)
		default:
			// After a disk replacement, the node lacks the Pods that exist only in the repository.
			r.PodsToStart = append(r.PodsToStart, m.String())
		}
	}
	r.addMissing(previous, adopted)
	r.addMissing(unpatched, adopted)
	return unpatched, o.save(ctx, adopted)
}

// isPending reports whether perch installed the running Pod from another commit, and no patch could reproduce it without
// detaching a ConfigMap, a Secret or a stand-in. In that case the repository keeps its own version.
func isPending(desired, running render.Manifest) bool {
	if desired.Digest == running.Digest || running.Stamp.Digest != running.Digest {
		return false
	}
	_, err := restoreReferences(desired, running)
	return err != nil || isStandIn(desired)
}

func (r *Repository) withoutPending(set render.Manifests) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool { return slices.Contains(r.PendingPods, m.String()) })
}

// isStandIn reports whether a Pod is a stand-in. A stand-in is in the manifest directory only while it is needed, so its
// absence is not significant.
func isStandIn(m render.Manifest) bool {
	_, ok := standin.RuleFor(m.Pod)
	return ok
}
