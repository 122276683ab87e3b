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

// createOverlay creates the overlay of a new node. It derives the node's Pods from the base where possible and copies the
// others.
func (r *Repository) createOverlay(ctx context.Context, node string, running render.Manifests) error {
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
		if running.Of(m.File) == nil && !isStandIn(m) {
			o.excludePod(m.Namespace, m.Name)
		}
	}
	if err := o.adopt(fromBase, running); err != nil {
		return err
	}
	r.addMissing(fromBase, running)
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

// formatList formats a list field of a kustomization as YAML.
func formatList(field string, items []string) string {
	if len(items) == 0 {
		return field + ": []\n"
	}
	return field + ":\n- " + strings.Join(items, "\n- ") + "\n"
}
