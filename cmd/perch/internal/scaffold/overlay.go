package scaffold

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// overlay is a node's folder while it is built.
type overlay struct {
	*Repository
	resources []string
	patches   []string // entries of kustomization.yaml
	onBase    bool
}

// fromBase derives the node's Pods from base where it can, and copies the others.
func (o *overlay) fromBase(ctx context.Context, node nodeselect.Node, manifests render.Manifests) error {
	based, err := o.render(ctx, node, manifests)
	if err != nil {
		return err
	}
	for _, m := range manifests {
		from := based.Of(m.File)
		switch {
		case from == nil:
			o.files[path.Join(o.Overlay, m.File)] = m.Content()
			o.resources = append(o.resources, m.File)
			o.Own = append(o.Own, m.String())
		case from.Digest != m.Digest:
			if err := o.patch(*from, m); err != nil {
				return err
			}
		}
	}
	for _, from := range based {
		if manifests.Of(from.File) == nil {
			o.without(from.Namespace, from.Name)
		}
	}
	return nil
}

// without removes a Pod of base from this node. It still works if base loses the Pod: the target of a patch may be missing.
func (o *overlay) without(namespace, name string) {
	o.patches = append(o.patches, fmt.Sprintf("- target: %s\n  patch: '{apiVersion: v1, kind: Pod, metadata: {name: %s}, $patch: delete}'\n",
		target(namespace, name), quoted(name)))
	o.Absent = append(o.Absent, namespace+"/"+name)
}

// target selects one Pod. kustomize reads the name as a regular expression, and anchors it itself (api/types/selector.go).
func target(namespace, name string) string {
	return fmt.Sprintf("{kind: Pod, namespace: %s, name: %s}", quoted(namespace), quoted(regexp.QuoteMeta(name)))
}

// render returns the Pods of base with this node's values. If the node shares no Pod with base, there are none, and its overlay does not
// use base.
func (o *overlay) render(ctx context.Context, node nodeselect.Node, manifests render.Manifests) (render.Manifests, error) {
	var base struct {
		Resources []string `json:"resources"`
	}
	if data, err := fs.ReadFile(o.tree, baseFile); err != nil {
		return nil, err
	} else if err := yaml.Unmarshal(data, &base); err != nil {
		return nil, fmt.Errorf("%s: %w", baseFile, err)
	}
	if len(base.Resources) == 0 {
		return nil, nil
	}
	slots, err := readSlots(o.tree)
	if err != nil {
		return nil, err
	}
	o.onBase = true
	o.Values = valuesOf(slots, node.Name, manifests)
	shares := false
	for _, pod := range podsOfBase(o.tree) {
		if manifests.Of(render.FileName(pod.namespace, pod.name)) != nil {
			shares = true
			continue
		}
		o.without(pod.namespace, pod.name) // it has no values here, and may be no valid Pod without them
	}
	o.write()
	based, err := render.Overlays(ctx, o.tree, []string{o.Overlay}, node.Name)
	if err != nil && (shares || len(o.Absent) == 0) {
		return nil, fmt.Errorf("render base with this node's values: %w", err)
	}
	if !slices.ContainsFunc(based, func(m render.Manifest) bool { return manifests.Of(m.File) != nil }) {
		o.onBase, o.Values, o.Absent, o.patches = false, map[string]string{}, nil, nil
		delete(o.files, path.Join(o.Overlay, valuesFile))
		return nil, nil
	}
	return based, nil
}

func (o *overlay) patch(from, to render.Manifest) error {
	operations, err := difference(from, to)
	if err != nil {
		return fmt.Errorf("compare Pod %s with base: %w", to, err)
	}
	file := strings.TrimSuffix(to.File, ".yaml") + "-patch.yaml"
	o.files[path.Join(o.Overlay, file)] = append([]byte(patchHead), operations...)
	o.patches = append(o.patches, fmt.Sprintf("- path: %s\n  target: %s\n", quoted(file), target(to.Namespace, to.Name)))
	o.Patched = append(o.Patched, to.String())
	return nil
}

const patchHead = `# Where this node differs from base in more than its values. Each change is preceded by a test of what base has there, so that an edit of
# base is an error here and not lost. Then correct the tests, and the places in lists, which are numbers.
`

// write adds the overlay's kustomization and values to the files.
func (o *overlay) write() {
	resources, components := o.resources, ""
	if len(o.Values) > 0 { // else the component is empty, which kustomize refuses
		components = list("components", []string{"../../" + path.Dir(componentFile)})
		resources = append([]string{valuesFile}, resources...)
		o.files[path.Join(o.Overlay, valuesFile)] = valuesDocument(o.Values)
	}
	if o.onBase {
		resources = append([]string{"../../" + baseFolder}, resources...)
	}
	text := kustomizeHeader + list("resources", resources) + components
	if len(o.patches) > 0 {
		text += "patches:\n" + strings.Join(o.patches, "")
	}
	o.files[path.Join(o.Overlay, kustomization)] = []byte(text)
}

// list is a field of a kustomization.
func list(field string, items []string) string {
	if len(items) == 0 {
		return field + ": []\n"
	}
	return field + ":\n- " + strings.Join(items, "\n- ") + "\n"
}
