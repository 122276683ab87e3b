package scaffold

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/kustomize/api/konfig"
	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/render"
)

// overlay edits the directory of one node. It adds files and entries, and replaces or removes only the patches that init generated.
type overlay struct {
	repository    *Repository
	directory     string
	node          string
	kustomization *yamlFile
	resources     []*kyaml.Node
	patches       []patchEntry
}

// patchEntry is an item of the patches of a kustomization.
type patchEntry struct {
	node      *kyaml.Node
	pod       string    // the target as namespace/name; empty unless init generated the entry
	isRemoval bool      // it removes the whole Pod
	file      string    // the path of a generated patch in the repository
	patch     patchFile // the content of that file
}

func (e patchEntry) isUserWritten() bool { return e.pod == "" }

func (e patchEntry) isGeneratedFile() bool { return e.file != "" }

func openOverlay(r *Repository, node string) (*overlay, error) {
	o := &overlay{repository: r, directory: path.Join(overlaysFolder, node), node: node}
	name := kustomization
	for _, candidate := range konfig.RecognizedKustomizationFileNames() {
		if r.hasFile(path.Join(o.directory, candidate)) {
			name = candidate
			break
		}
	}
	var err error
	if o.kustomization, err = readYAMLFile(r.tree, path.Join(o.directory, name)); err != nil {
		return nil, err
	}
	o.resources = listItems(o.kustomization.root, "resources")
	for _, item := range listItems(o.kustomization.root, "patches") {
		o.patches = append(o.patches, o.parseEntry(item))
	}
	return o, nil
}

// removalPatch matches the patch by which init removes a Pod. The first release named the namespace here, and not in a target.
var removalPatch = regexp.MustCompile(`^\{apiVersion: v1, kind: Pod, metadata: \{(?:namespace: (\S+), )?name: "?([^"\s}]+)"?\}, \$patch: delete\}$`)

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
	if match := removalPatch.FindStringSubmatch(fields.Patch); match != nil {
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
		return entry // rendering reports this
	}
	if patch, isGenerated := parseGeneratedPatch(data); isGenerated {
		entry.pod = fields.Target["namespace"] + "/" + strings.ReplaceAll(fields.Target["name"], `\.`, ".")
		entry.file = file
		entry.patch = patch
	}
	return entry
}

// pinDependedOnPatches treats generated patches as user-written if a later patch of a user depends on them. New patches go to the end of
// the list, which must not change what the user's patch does. current is the overlay as it renders now.
func (o *overlay) pinDependedOnPatches(ctx context.Context, current render.Manifests) {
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

// renderUnpatched renders the overlay without its generated patch files. If the Pods are invalid without them, as when a user's patch mounts
// a volume that one of them adds, the files count as user-written from here on.
func (o *overlay) renderUnpatched(ctx context.Context) (render.Manifests, error) {
	set, err := o.render(ctx, slices.DeleteFunc(slices.Clone(o.patches), patchEntry.isGeneratedFile))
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
	tree := layered{o.repository.tree, map[string][]byte{o.kustomization.name: data}}
	return render.Overlays(ctx, tree, []string{o.directory}, o.node)
}

func (o *overlay) encode(patches []patchEntry) ([]byte, error) {
	var items []*kyaml.Node
	for _, entry := range patches {
		items = append(items, entry.node)
	}
	root := withListItems(o.kustomization.root, "resources", o.resources)
	return o.kustomization.encode(withListItems(root, "patches", items))
}

// adopt makes the overlay render these Pods. unpatched is the result of renderUnpatched.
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

func (o *overlay) addPod(m render.Manifest) error {
	if err := checkCopyable(m); err != nil {
		return err
	}
	name := o.chooseFileName(m, ".yaml")
	o.repository.putFile(path.Join(o.directory, name), m.Content())
	o.resources = append(o.resources, newStringNode(name))
	return nil
}

// patchPod replaces the generated patches of a Pod with those that turn from into to.
func (o *overlay) patchPod(from, to render.Manifest) error {
	patches, err := generatePatches(from, to)
	if err != nil {
		return err
	}
	old, others := o.splitPatches(to)
	for _, entry := range old {
		o.repository.removeFile(entry.file)
	}
	var entries []patchEntry
	for _, patch := range patches {
		data, err := patch.encode()
		if err != nil {
			return fmt.Errorf("encode the patch of Pod %s: %w", to, err)
		}
		suffix := "-patch.yaml"
		if patch.isOmissions {
			suffix = "-omissions-patch.yaml"
		}
		name := o.chooseFileName(to, suffix)
		o.repository.putFile(path.Join(o.directory, name), data)
		node := kyaml.MustParse(fmt.Sprintf("path: %s\ntarget: %s\n", quoted(name), target(to.Namespace, to.Name))).YNode()
		entries = append(entries, patchEntry{node: node, pod: to.String(), file: path.Join(o.directory, name), patch: patch})
	}
	hasSameFiles := slices.EqualFunc(old, entries, func(a, b patchEntry) bool { return a.file == b.file })
	if !hasSameFiles || o.hasUserPatchAfter(to) {
		o.patches = append(others, entries...)
	}
	return nil
}

// chooseFileName returns a name for a file about a Pod that no file of the overlay has.
func (o *overlay) chooseFileName(m render.Manifest, suffix string) string {
	stem := strings.TrimSuffix(m.File, ".yaml")
	name := stem + suffix
	for n := 2; o.repository.hasFile(path.Join(o.directory, name)); n++ {
		name = fmt.Sprintf("%s-%d%s", stem, n, suffix)
	}
	return name
}

// excludePod removes a Pod from this node. It still works if base loses the Pod, because the target of a patch may be missing.
func (o *overlay) excludePod(namespace, name string) {
	text := fmt.Sprintf("target: %s\npatch: '{apiVersion: v1, kind: Pod, metadata: {name: %s}, $patch: delete}'\n", target(namespace, name), quoted(name))
	o.patches = append(o.patches, patchEntry{node: kyaml.MustParse(text).YNode(), pod: namespace + "/" + name, isRemoval: true})
}

// includePod undoes excludePod.
func (o *overlay) includePod(m render.Manifest) {
	o.patches = slices.DeleteFunc(o.patches, func(e patchEntry) bool { return e.isRemoval && e.pod == m.String() })
}

// target selects one Pod. kustomize reads the name as a regular expression, and anchors it itself (api/types/selector.go).
func target(namespace, name string) string {
	return fmt.Sprintf("{kind: Pod, namespace: %s, name: %s}", quoted(namespace), quoted(regexp.QuoteMeta(name)))
}

// updateValues writes the values that differ between previous and current into the values file, and reports whether there are any.
func (o *overlay) updateValues(previous, current map[string]string) (bool, error) {
	name := path.Join(o.directory, valuesFile)
	if maps.Equal(previous, current) || !o.repository.hasFile(name) {
		return false, nil
	}
	file, err := readYAMLFile(o.repository.tree, name)
	if err != nil {
		return false, err
	}
	if name := findValue(findValue(file.root, "metadata"), "name"); name == nil || name.Value != valuesName {
		return false, nil
	}
	changed := false
	for key, value := range current {
		node := findValue(findValue(file.root, "data"), key)
		if node != nil && value != placeholder && value != previous[key] {
			setString(node, value)
			changed = true
		}
	}
	data, err := file.encode(file.root)
	if err != nil {
		return false, err
	}
	o.repository.putFile(name, data)
	return changed, nil
}

// lateFields are the fields of a kustomization that kustomize applies after its patches (api/internal/target, configureBuiltinTransformers).
var lateFields = []string{"images", "labels", "commonLabels", "commonAnnotations", "replacements", "patchesJson6902", "transformers", "namePrefix", "nameSuffix", "namespace"}

// save puts the kustomization into the repository. It returns an error unless the overlay then renders these Pods.
func (o *overlay) save(ctx context.Context, pods render.Manifests) error {
	data, err := o.encode(o.patches)
	if err != nil {
		return err
	}
	o.repository.putFile(o.kustomization.name, data)
	set, err := render.Overlays(ctx, o.repository.tree, []string{o.directory}, o.node)
	for _, m := range pods {
		if got := set.Of(m.File); err == nil && (got == nil || got.Digest != m.Digest) {
			err = fmt.Errorf("%s: no patch in %s yields Pod %s as it runs", m.File, o.directory, m)
		}
	}
	if err == nil {
		return nil
	}
	for _, field := range lateFields {
		if at := findKey(o.kustomization.root, field); at >= 0 {
			err = fmt.Errorf("%w\n%s line %d: %s: kustomize applies this after all patches; if it differs from what the node runs, correct it and run init again",
				err, o.kustomization.name, o.kustomization.root.Content[at].Line, field)
		}
	}
	return err
}

// countChanges returns the size of the generated patches.
func (o *overlay) countChanges() int {
	count := 0
	for _, entry := range o.patches {
		count += len(entry.patch.changes())
	}
	return count
}
