package scaffold

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// overlay edits the overlay directory of one node. It adds files and entries, but replaces or removes only the patches that
// init generated.
type overlay struct {
	repository    *Repository
	directory     string
	node          nodeselect.Node
	siblings      []string // siblings lists other overlays of the node that are rendered together with this one.
	kustomization *edit.YAMLFile
	resources     []*kyaml.Node
	patches       []patchEntry
}

// patchEntry is an item in the patches list of a kustomization.
type patchEntry struct {
	node *kyaml.Node
	// pod is the target as namespace/name. It is empty unless init generated the entry.
	pod string
	// isRemoval is true if the entry removes the whole Pod.
	isRemoval bool
	// file is the repository path of a generated patch file, and patch is its content.
	file  string
	patch patchFile
}

func (e patchEntry) isUserWritten() bool { return e.pod == "" }

func (e patchEntry) isGeneratedFile() bool { return e.file != "" }

func openOverlay(r *Repository, node string) (*overlay, error) {
	o := &overlay{repository: r, directory: ownOverlay(node), node: r.findNode(node)}
	var err error
	if o.kustomization, err = edit.ReadYAMLFile(r.tree, edit.FindKustomization(r.tree, o.directory)); err != nil {
		return nil, err
	}
	o.resources = edit.ListItems(o.kustomization.Root, "resources")
	for _, item := range edit.ListItems(o.kustomization.Root, "patches") {
		o.patches = append(o.patches, o.parseEntry(item))
	}
	return o, nil
}

// in returns a copy of the overlay that reads from and writes to another repository.
func (o *overlay) in(r *Repository) *overlay {
	moved := *o
	moved.repository = r
	moved.resources = slices.Clone(o.resources)
	moved.patches = slices.Clone(o.patches)
	return &moved
}

// userPatches returns the entries other than generated patch files.
func (o *overlay) userPatches() []patchEntry {
	return slices.DeleteFunc(slices.Clone(o.patches), patchEntry.isGeneratedFile)
}

// removalPatchPattern matches the inline patch that init generates to remove a Pod. Existing repositories may have
// the namespace in the patch rather than in a target.
var removalPatchPattern = regexp.MustCompile(`^\{apiVersion: v1, kind: Pod, metadata: \{(?:namespace: (\S+), )?name: "?([^"\s}]+)"?\}, \$patch: delete\}$`)

func (o *overlay) parseEntry(node *kyaml.Node) patchEntry {
	entry := patchEntry{node: node}
	var fields struct {
		Path   string            `yaml:"path"`
		Patch  string            `yaml:"patch"`
		Target map[string]string `yaml:"target"`
	}
	if err := node.Decode(&fields); err != nil {
		return entry
	}
	if match := removalPatchPattern.FindStringSubmatch(fields.Patch); match != nil {
		entry.pod = cmp.Or(match[1], fields.Target["namespace"]) + "/" + match[2]
		entry.isRemoval = true
		return entry
	}
	hasGeneratedTarget := len(fields.Target) == 3 && fields.Target["kind"] == "Pod" && fields.Target["namespace"] != "" && fields.Target["name"] != ""
	if !hasGeneratedTarget || fields.Path != path.Base(fields.Path) {
		return entry
	}
	file := path.Join(o.directory, fields.Path)
	data, err := fs.ReadFile(o.repository.tree, file)
	if err != nil {
		return entry // Rendering reports this error.
	}
	if patch, isGenerated := parseGeneratedPatch(data); isGenerated {
		entry.pod = fields.Target["namespace"] + "/" + strings.ReplaceAll(fields.Target["name"], `\.`, ".")
		entry.file = file
		entry.patch = patch
	}
	return entry
}

// pinRequiredPatches marks generated patches as user-written if a later user patch depends on them. Regenerated patches
// move to the end of the list, which must not change the effect of the user's patch. current holds the overlay's current
// manifests.
func (o *overlay) pinRequiredPatches(ctx context.Context, current render.Manifests) {
	for _, m := range current {
		if !o.hasUserPatchAfter(m) {
			continue
		}
		generated, others := o.splitPatches(m)
		reordered, err := o.render(ctx, append(others, generated...))
		if err == nil && reordered.Digest() == current.Digest() {
			continue
		}
		last := 0
		for i, entry := range o.patches {
			if entry.isUserWritten() {
				last = i
			}
		}
		for i, entry := range o.patches[:last] {
			if entry.pod == m.String() {
				o.patches[i] = patchEntry{node: entry.node}
			}
		}
	}
}

func (o *overlay) hasUserPatchAfter(m render.Manifest) bool {
	first := slices.IndexFunc(o.patches, func(e patchEntry) bool { return e.pod == m.String() })
	return first >= 0 && slices.ContainsFunc(o.patches[first:], patchEntry.isUserWritten)
}

// splitPatches separates the generated patch files of a Pod from all other entries.
func (o *overlay) splitPatches(m render.Manifest) (generated, others []patchEntry) {
	for _, entry := range o.patches {
		if entry.isGeneratedFile() && entry.pod == m.String() {
			generated = append(generated, entry)
		} else {
			others = append(others, entry)
		}
	}
	return generated, others
}

// renderUnpatched renders the overlay without its generated patch files. If the Pods are invalid without them, for example
// because a user patch mounts a volume that one of them adds, the files are treated as user-written from then on.
func (o *overlay) renderUnpatched(ctx context.Context) (render.Manifests, error) {
	set, err := o.render(ctx, o.userPatches())
	if err == nil || !slices.ContainsFunc(o.patches, patchEntry.isGeneratedFile) {
		return set, err
	}
	for i, entry := range o.patches {
		if entry.isGeneratedFile() {
			o.patches[i] = patchEntry{node: entry.node}
		}
	}
	return o.render(ctx, o.patches)
}

func (o *overlay) render(ctx context.Context, patches []patchEntry) (render.Manifests, error) {
	data, err := o.encode(patches)
	if err != nil {
		return nil, err
	}
	tree := o.repository.tree.withFile(o.kustomization.Name, data)
	if o.isEmpty() {
		return renderOverlays(ctx, tree, o.siblings, o.node)
	}
	return renderOverlays(ctx, tree, append([]string{o.directory}, o.siblings...), o.node)
}

// isEmpty reports whether the overlay has no source of Pods, which is an error when it is rendered.
func (o *overlay) isEmpty() bool {
	return len(o.resources) == 0 && edit.FindKey(o.kustomization.Root, "components") < 0 && edit.FindKey(o.kustomization.Root, "bases") < 0
}

func (o *overlay) encode(patches []patchEntry) ([]byte, error) {
	var items []*kyaml.Node
	for _, entry := range patches {
		items = append(items, entry.node)
	}
	root := edit.WithListItems(o.kustomization.Root, "resources", o.resources)
	return o.kustomization.Encode(edit.WithListItems(root, "patches", items))
}

func (o *overlay) addPod(m render.Manifest) error {
	if err := checkCopyable(m); err != nil {
		return err
	}
	name := o.chooseFileName(m, ".yaml")
	o.repository.putFile(path.Join(o.directory, name), escapeFile(o.repository.tree, m.Content()))
	o.resources = append(o.resources, edit.NewStringNode(name))
	return nil
}

// setPatches replaces the generated patches of a Pod.
func (o *overlay) setPatches(to render.Manifest, patches []patchFile) error {
	old, others := o.splitPatches(to)
	for _, entry := range old {
		o.repository.removeFile(entry.file)
	}
	var entries []patchEntry
	for _, patch := range patches {
		data, err := patch.encode()
		if err != nil {
			return fmt.Errorf("encode patch for Pod %s: %w", to, err)
		}
		suffix := "-patch.yaml"
		if patch.isOmissions {
			suffix = "-omissions-patch.yaml"
		}
		name := o.chooseFileName(to, suffix)
		o.repository.putFile(path.Join(o.directory, name), data)
		node := kyaml.MustParse(fmt.Sprintf("path: %s\ntarget: %s\n", quoteYAML(name), formatTarget(to.Namespace, to.Name))).YNode()
		entries = append(entries, patchEntry{node: node, pod: to.String(), file: path.Join(o.directory, name), patch: patch})
	}
	hasSameFiles := slices.EqualFunc(old, entries, func(a, b patchEntry) bool { return a.file == b.file })
	if !hasSameFiles || o.hasUserPatchAfter(to) {
		o.patches = append(others, entries...)
	}
	return nil
}

// chooseFileName returns an unused file name in the overlay, derived from the Pod's file name and suffix.
func (o *overlay) chooseFileName(m render.Manifest, suffix string) string {
	stem := strings.TrimSuffix(m.File, ".yaml")
	name := stem + suffix
	for n := 2; o.repository.hasFile(path.Join(o.directory, name)); n++ {
		name = fmt.Sprintf("%s-%d%s", stem, n, suffix)
	}
	return name
}

// excludePod adds a patch that removes a Pod from this node. The patch stays valid if the Pod is removed from the base,
// because kustomize allows a target that matches nothing.
func (o *overlay) excludePod(namespace, name string) {
	text := fmt.Sprintf("target: %s\npatch: '{apiVersion: v1, kind: Pod, metadata: {name: %s}, $patch: delete}'\n", formatTarget(namespace, name), quoteYAML(name))
	o.patches = append(o.patches, patchEntry{node: kyaml.MustParse(text).YNode(), pod: namespace + "/" + name, isRemoval: true})
}

// includePod undoes excludePod.
func (o *overlay) includePod(m render.Manifest) {
	o.patches = slices.DeleteFunc(o.patches, func(e patchEntry) bool { return e.isRemoval && e.pod == m.String() })
}

// formatTarget returns a kustomize selector for one Pod. kustomize treats the name as a regular expression and anchors it
// (api/types/selector.go).
func formatTarget(namespace, name string) string {
	return fmt.Sprintf("{kind: Pod, namespace: %s, name: %s}", quoteYAML(namespace), quoteYAML(regexp.QuoteMeta(name)))
}

// postPatchFields are the kustomization fields that kustomize applies after patches (api/internal/target,
// configureBuiltinTransformers).
var postPatchFields = []string{
	"images", "labels", "commonLabels", "commonAnnotations", "replacements", "patchesJson6902", "transformers",
	"namePrefix", "nameSuffix", "namespace",
}

// save stores the kustomization in the repository. It returns an error unless the overlay then renders pods.
func (o *overlay) save(ctx context.Context, pods render.Manifests) error {
	data, err := o.encode(o.patches)
	if err != nil {
		return err
	}
	o.repository.putFile(o.kustomization.Name, data)
	set, err := o.render(ctx, o.patches)
	for _, m := range pods {
		got := set.Of(m.File)
		isReproduced := got != nil && got.Digest == m.Digest
		if err == nil && !isReproduced {
			err = fmt.Errorf("%s: no patch in %s can reproduce the running Pod %s", m.File, o.directory, m)
		}
	}
	if err == nil {
		return nil
	}
	for _, field := range postPatchFields {
		if at := edit.FindKey(o.kustomization.Root, field); at >= 0 {
			err = fmt.Errorf("%w\n%s line %d: %s: kustomize applies this after all patches; if it differs from what the node runs, correct it and run init again",
				err, o.kustomization.Name, o.kustomization.Root.Content[at].Line, field)
		}
	}
	return err
}

// countChanges returns the number of changes in the generated patches.
func (o *overlay) countChanges() int {
	count := 0
	for _, entry := range o.patches {
		count += entry.patch.countChanges()
	}
	return count
}

// formatList formats a list field of a kustomization as YAML.
func formatList(field string, items []string) string {
	if len(items) == 0 {
		return field + ": []\n"
	}
	return field + ":\n- " + strings.Join(items, "\n- ") + "\n"
}

var plainScalarPattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9./_-]*$`)

// quoteYAML returns text as a YAML scalar that is also valid in flow style. If quotes are needed, it uses JSON encoding,
// which is valid YAML.
func quoteYAML(text string) string {
	isKeyword := slices.Contains([]string{"y", "n", "yes", "no", "on", "off", "true", "false", "null"}, strings.ToLower(text))
	if plainScalarPattern.MatchString(text) && !isKeyword {
		return text
	}
	encoded, _ := json.Marshal(text) //nolint:errchkjson // Strings always encode.
	return string(encoded)
}
