package scaffold

import (
	"context"
	"slices"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// patchPods makes the node's own overlay render the running Pods, as far as variables could not.
func (i *importer) patchPods(ctx context.Context, o *overlay, sources sources, unpatched, running render.Manifests) error {
	for _, m := range running {
		var err error
		switch from := unpatched.Of(m.File); {
		case from == nil:
			err = o.addPod(m)
		case from.Digest == m.Digest:
			err = o.setPatches(m, nil)
		case from.Overlay != o.directory:
			err = newConflictError(*from)
		default:
			err = i.patchPod(ctx, o, sources, *from, m)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// patchPod prefers strategic merge patches, which address list items by name. It falls back to JSON patches if flags differ
// that no variable can reach, such as those that another patch adds.
func (i *importer) patchPod(ctx context.Context, o *overlay, sources sources, from, to render.Manifest) error {
	fleet, err := readFleet(i.tree)
	if err != nil {
		return err
	}
	stages, err := newPatchStages(from, to)
	if err != nil {
		return err
	}
	root := &kyaml.Node{}
	if source, found := sources.findPod(from); found {
		root = source.document.YNode()
	}
	for _, document := range []*map[string]any{&stages.source, &stages.complete, &stages.running} {
		*document = asMap(restoreTemplates(root, "", *document, fleet.Variables(i.node)))
	}
	if patches, ok := stages.mergePatches(); ok && o.canReproduce(ctx, to, patches) {
		return o.setPatches(to, patches)
	}
	return o.setPatches(to, stages.jsonPatches(func(field string, item any) bool { return !hasListItem(root, field, item) }))
}

// canReproduce reports whether patches would make the overlay render a Pod.
func (o *overlay) canReproduce(ctx context.Context, m render.Manifest, patches []patchFile) bool {
	scratch := o.repository.clone()
	trial := o.in(&scratch)
	trial.patches = o.userPatches()
	if err := trial.setPatches(m, patches); err != nil {
		return false
	}
	set, err := trial.render(ctx, trial.patches)
	return err == nil && set.Of(m.File) != nil && set.Of(m.File).Digest == m.Digest
}

// restoreTemplates returns part of a rendered Pod as patches see it, which is before variables are substituted. source is
// the same part of the Pod's file, or nil.
func restoreTemplates(source *kyaml.Node, field string, value any, vars nodeselect.Vars) any {
	if source == nil {
		source = &kyaml.Node{}
	}
	switch value := value.(type) {
	case string:
		if isString(source) && parseTemplate(source.Value).expandsTo(vars, value) {
			return source.Value
		}
		return render.Escape(value)
	case map[string]any:
		result := map[string]any{}
		for key, child := range value {
			result[key] = restoreTemplates(edit.FindValue(source, key), key, child, vars)
		}
		return result
	case []any:
		result := []any{}
		if texts, ok := asStrings(value); ok && isStringList(source) {
			for _, item := range traceList(source, vars, texts) {
				result = append(result, restoreTemplates(item.source, field, item.text, vars))
			}
			return result
		}
		itemSources := make([]*kyaml.Node, len(value))
		for i, item := range source.Content {
			if j := findCounterpart(field, item, i, value); j >= 0 {
				itemSources[j] = item
			}
		}
		for j, item := range value {
			result = append(result, restoreTemplates(itemSources[j], field, item, vars))
		}
		return result
	}
	return value
}

// hasListItem reports whether any list of the given field name in a YAML node has an item with the same key as item.
func hasListItem(node *kyaml.Node, field string, item any) bool {
	if list := edit.FindValue(node, field); list != nil {
		var items []any
		if err := list.Decode(&items); err == nil && findItem(field, items, item) >= 0 {
			return true
		}
	}
	return slices.ContainsFunc(node.Content, func(child *kyaml.Node) bool { return hasListItem(child, field, item) })
}
