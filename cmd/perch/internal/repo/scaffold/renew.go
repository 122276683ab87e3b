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

// renew updates the overlay of a node that the repository has already, as after `kubeadm upgrade` or a new disk. Nothing changes for the
// other nodes.
func renew(ctx context.Context, existing fs.FS, fleet nodeselect.Fleet, node nodeselect.Node, manifests render.Manifests) (Repository, error) {
	r := newRepository(existing, map[string][]byte{}, node.Name)
	r.IsUpdate = true
	previous, err := render.Overlays(ctx, existing, []string{r.Overlay}, node.Name)
	if err != nil {
		return Repository{}, fmt.Errorf("%w; correct %s, and run init again", err, r.Overlay)
	}
	others := fleet
	others.Overlays = slices.DeleteFunc(slices.Clone(fleet.Overlays), func(o nodeselect.Overlay) bool { return o.Path == r.Overlay })
	running, starts, err := otherOverlays(ctx, existing, others, node, manifests)
	if err != nil {
		return Repository{}, err
	}
	r.PodsToStart = starts
	unpatched, err := r.updateOverlay(ctx, node.Name, previous, running)
	if err != nil {
		return Repository{}, err
	}
	if moved := r.moveBase(ctx, others, node.Name, podVersions{previous: previous, unpatched: unpatched, running: r.withoutPending(running)}); moved != nil {
		r = *moved
	}
	err = r.describeOverlay(node.Name, running)
	return r, err
}

// updateOverlay makes the node's overlay render the running Pods. It returns the overlay's Pods without generated patches.
func (r *Repository) updateOverlay(ctx context.Context, node string, previous, running render.Manifests) (render.Manifests, error) {
	o, err := openOverlay(r, node)
	if err != nil {
		return nil, err
	}
	o.pinDependedOnPatches(ctx, previous)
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
	r.Values = valuesOf(slots, node, running)
	hasNewValues, err := o.updateValues(valuesOf(slots, node, previous), valuesOf(slots, node, adopted))
	if err != nil {
		return nil, err
	}
	var changed render.Manifests
	for _, m := range adopted {
		o.includePod(m)
		if was := previous.Of(m.File); was == nil || was.Digest != m.Digest || hasNewValues {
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
		case len(controlplane.Of(m.Pod)) > 0:
			// kubeadm writes every component that a node should run, and an etcd that starts without data may found a second cluster.
			o.excludePod(m.Namespace, m.Name)
		default:
			// A new disk lacks the Pods that only the repository has.
			r.PodsToStart = append(r.PodsToStart, m.String())
		}
	}
	r.record(previous, adopted)
	r.record(unpatched, adopted)
	return unpatched, o.save(ctx, adopted)
}

// isPending reports whether perch wrote a running Pod from another commit, and no patch could keep that version without detaching a
// ConfigMap, a Secret or a stand-in. The repository's version stays then.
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

// isStandIn reports whether a Pod is in staticPodPath only while it is needed, so that its absence means nothing.
func isStandIn(m render.Manifest) bool {
	_, is := standin.Of(m.Pod)
	return is
}
