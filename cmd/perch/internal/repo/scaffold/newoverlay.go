package scaffold

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
)

// createOverlay adds the overlay of a new node. It derives the node's Pods from base where it can, and copies the others.
func (r *Repository) createOverlay(ctx context.Context, node string, running render.Manifests) error {
	o, fromBase, err := r.startOnBase(ctx, node, running)
	if err != nil {
		return err
	}
	if o == nil {
		r.Values = map[string]string{}
		r.removeFile(path.Join(r.Overlay, valuesFile))
		r.putFile(path.Join(r.Overlay, kustomization), []byte(kustomizeHeader+list("resources", nil)))
		if o, err = openOverlay(r, node); err != nil {
			return err
		}
	}
	for _, m := range fromBase {
		if running.Of(m.File) == nil && !isStandIn(m) {
			o.excludePod(m.Namespace, m.Name)
		}
	}
	if err := o.adopt(fromBase, running); err != nil {
		return err
	}
	r.record(fromBase, running)
	return o.save(ctx, running)
}

// startOnBase writes an overlay with base and the node's values, and renders it. The overlay is nil if the node shares no Pod with base.
func (r *Repository) startOnBase(ctx context.Context, node string, running render.Manifests) (*overlay, render.Manifests, error) {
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
	r.Values = valuesOf(slots, node, running)
	text := list("resources", []string{"../../" + baseFolder})
	if len(r.Values) > 0 { // otherwise the component is empty, which kustomize refuses
		text = list("resources", []string{"../../" + baseFolder, valuesFile}) + list("components", []string{"../../" + path.Dir(componentFile)})
		r.putFile(path.Join(r.Overlay, valuesFile), valuesDocument(r.Values))
	}
	r.putFile(path.Join(r.Overlay, kustomization), []byte(kustomizeHeader+text))
	o, err := openOverlay(r, node)
	if err != nil {
		return nil, nil, err
	}
	fromBase, err := o.render(ctx, nil)
	if err != nil {
		// A Pod that the node does not run has no values here, and may be invalid without them.
		sharesPod := false
		for _, pod := range podsOfBase(r.tree) {
			if running.Of(render.FileName(pod.namespace, pod.name)) != nil {
				sharesPod = true
			} else if pod.document.GetAnnotations()[podcheck.StandsInFor] == "" {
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

// list is a field of a kustomization.
func list(field string, items []string) string {
	if len(items) == 0 {
		return field + ": []\n"
	}
	return field + ":\n- " + strings.Join(items, "\n- ") + "\n"
}
