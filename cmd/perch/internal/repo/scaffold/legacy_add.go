package scaffold

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
	"github.com/perch-gitops/perch/sync/standin"
)

// This file adds a node to the layout that perch init generated in releases 0.1.0 and 0.2.0.

// addToLegacy adds a node's overlay and fleet file entry to a repository with the legacy layout, or updates the overlay if
// the node is already there.
func addToLegacy(ctx context.Context, existing fs.FS, node Node) (Repository, error) {
	fleet, err := readFleet(existing)
	if err != nil {
		return Repository{}, err
	}
	overlay := ownOverlay(node.Name)
	isListed := findEntry(fleet, overlay) != nil
	switch _, err := fs.Stat(existing, overlay); {
	case err == nil && isListed:
		return updateLegacyNode(ctx, existing, fleet, node.Node, node.Manifests)
	case err == nil:
		return Repository{}, newUnlistedOverlayError(overlay)
	case isListed:
		return Repository{}, newMissingOverlayError(overlay)
	}
	remaining, podsToStart, err := subtractOtherOverlays(ctx, existing, fleet, node.Node, node.Manifests)
	if err != nil {
		return Repository{}, err
	}
	r := newRepository(existing, node.Node)
	r.PodsToStart = podsToStart
	err = r.addLegacyOverlay(ctx, node.Selector, remaining)
	return r, err
}

// addLegacyOverlay creates the overlay of a new node and lists it in the fleet file.
func (r *Repository) addLegacyOverlay(ctx context.Context, selector map[string]string, running render.Manifests) error {
	r.newPaths = append(r.newPaths, r.Overlay)
	if err := r.editFleet(func(f fleetEditor) error { return f.addEntry(r.Overlay, r.Node.Name, newSelectorNode(selector)) }); err != nil {
		return err
	}
	return r.createLegacyOverlay(ctx, r.Node.Name, running)
}

// subtractOtherOverlays renders the overlays that already apply to the node, such as one for all nodes. It returns the
// manifests that those overlays do not provide, and the names of their Pods that the node does not run yet.
func subtractOtherOverlays(ctx context.Context, existing fs.FS, fleet nodeselect.Fleet, node nodeselect.Node, manifests render.Manifests) (remaining render.Manifests, podsToStart []string, err error) {
	overlays, err := fleet.Select(node)
	_, isNoMatch := errors.AsType[*nodeselect.NoMatchError](err)
	if isNoMatch || (err == nil && len(overlays) == 0) {
		return manifests, nil, nil
	}
	if err != nil {
		return nil, nil, err
	}
	provided, err := renderOverlays(ctx, existing, overlays, node)
	if err != nil {
		return nil, nil, fmt.Errorf("render the overlays that the fleet file (%s) already assigns to this node: %w", nodeselect.File, err)
	}
	for _, m := range manifests {
		switch other := provided.Of(m.File); {
		case other == nil:
			remaining = append(remaining, m)
		case other.Digest != m.Digest:
			return nil, nil, newConflictError(*other)
		}
	}
	if len(remaining) == 0 {
		return nil, nil, fmt.Errorf("nothing to add: the fleet file (%s) already assigns all of this node's Pods through %s",
			nodeselect.File, strings.Join(overlays, ", "))
	}
	for _, m := range provided {
		if manifests.Of(m.File) == nil && !standin.IsStandIn(m.Pod) {
			podsToStart = append(podsToStart, m.String())
		}
	}
	return remaining, podsToStart, nil
}

// createLegacyOverlay creates the overlay of a new node. It derives the node's Pods from the base where possible and copies the
// others.
func (r *Repository) createLegacyOverlay(ctx context.Context, node string, running render.Manifests) error {
	o, fromBase, err := r.initOverlayFromBase(ctx, node, running)
	if err != nil {
		return err
	}
	if o == nil {
		r.Values = map[string]string{}
		r.removeFile(path.Join(r.Overlay, valuesFile))
		r.putFile(path.Join(r.Overlay, kustomizationFile), []byte(kustomizeHeader+formatList("resources", nil)))
		if o, err = openOverlay(r, node); err != nil {
			return err
		}
	}
	for _, m := range fromBase {
		if running.Of(m.File) == nil && !standin.IsStandIn(m.Pod) {
			o.excludePod(m.Namespace, m.Name)
		}
	}
	if err := o.adopt(fromBase, running); err != nil {
		return err
	}
	r.addMissing(fromBase, running, newNodeIdentity(node, running).isOwnValue)
	return o.save(ctx, running)
}

// initOverlayFromBase creates an overlay from the base and the node's values, and renders it. It returns a nil overlay if
// the node shares no Pod with the base.
func (r *Repository) initOverlayFromBase(ctx context.Context, node string, running render.Manifests) (*overlay, render.Manifests, error) {
	var base struct {
		Resources []string `json:"resources"`
	}
	data, err := fs.ReadFile(r.tree, baseFile)
	if err != nil {
		return nil, nil, err
	}
	if err := yaml.Unmarshal(data, &base); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", baseFile, err)
	}
	if len(base.Resources) == 0 {
		return nil, nil, nil
	}
	slots, err := readSlots(r.tree)
	if err != nil {
		return nil, nil, err
	}
	r.Values = extractValues(slots, node, running)
	text := formatList("resources", []string{"../../" + baseDir})
	// Without values the component is empty, and kustomize rejects an empty component.
	if len(r.Values) > 0 {
		text = formatList("resources", []string{"../../" + baseDir, valuesFile}) + formatList("components", []string{"../../" + path.Dir(componentFile)})
		r.putFile(path.Join(r.Overlay, valuesFile), encodeValues(r.Values))
	}
	r.putFile(path.Join(r.Overlay, kustomizationFile), []byte(kustomizeHeader+text))
	o, err := openOverlay(r, node)
	if err != nil {
		return nil, nil, err
	}
	fromBase, err := o.render(ctx, nil)
	if err != nil {
		// The node has no values for a Pod that it does not run, and the Pod may be invalid without them.
		sharesPod := false
		for _, pod := range readBasePods(r.tree) {
			if running.Of(render.FileName(pod.namespace, pod.name)) != nil {
				sharesPod = true
			} else if pod.document.GetAnnotations()[podcheck.StandsInForAnnotation] == "" {
				o.excludePod(pod.namespace, pod.name)
			}
		}
		if !sharesPod && len(o.patches) > 0 {
			return nil, nil, nil
		}
		if fromBase, err = o.render(ctx, o.patches); err != nil {
			return nil, nil, fmt.Errorf("render base with this node's values: %w", err)
		}
	}
	if !slices.ContainsFunc(fromBase, func(m render.Manifest) bool { return running.Of(m.File) != nil }) {
		return nil, nil, nil
	}
	return o, fromBase, nil
}

// adopt updates the overlay so that it renders pods. unpatched must be the result of renderUnpatched.
func (o *overlay) adopt(unpatched, pods render.Manifests) error {
	for _, m := range pods {
		var err error
		if from := unpatched.Of(m.File); from != nil {
			err = o.patchPod(*from, m)
		} else {
			err = o.addPod(m)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// patchPod regenerates the patches of a Pod so that they transform the manifest from into the manifest to.
func (o *overlay) patchPod(from, to render.Manifest) error {
	patches, err := generatePatches(from, to)
	if err != nil {
		return err
	}
	return o.setPatches(to, patches)
}

// generatePatches returns the JSON patches that turn a Pod in the repository into the running Pod: one for the changes,
// followed by one for the omissions. Empty patches are left out.
func generatePatches(from, to render.Manifest) ([]patchFile, error) {
	if from.Digest == to.Digest {
		return nil, nil
	}
	stages, err := newPatchStages(from, to)
	if err != nil {
		return nil, err
	}
	return stages.jsonPatches(nil), nil
}
