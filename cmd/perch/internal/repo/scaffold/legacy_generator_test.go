package scaffold

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// This file keeps the generator of the legacy layout, so that tests can create such a repository for any Pods.
// TestLegacyGenerator_MatchesFixture compares it with the output of the last perch that generated this layout.

const legacyFleetFile = "# The fleet file assigns overlays to nodes.\napiVersion: perch/v1alpha1\nkind: Fleet\noverlays: []\n"

// growLegacy is like grow, but creates the legacy layout.
func growLegacy(t *testing.T, dir, node string, manifests render.Manifests) Repository {
	t.Helper()
	if _, err := os.Stat(dir); err == nil {
		return grow(t, dir, node, manifests)
	}
	r := newRepository(withSharedCache(nil), nodeselect.Node{Name: node})
	files, all, err := newLegacyBase(r.Node, manifests)
	if err != nil {
		t.Fatal(err)
	}
	maps.Copy(r.tree.Files, files)
	r.putFile(readmeFile, []byte(filesOf(t, "testdata/legacy/335d436/1.37")[readmeFile]))
	r.putFile(nodeselect.File, []byte(legacyFleetFile))
	if err := errors.Join(r.addLegacyOverlay(t.Context(), nil, all), r.describe(all), r.Write(dir)); err != nil {
		t.Fatal(err)
	}
	return r
}

func newLegacyFleet(t *testing.T, version string, nodes ...string) testFleet {
	t.Helper()
	f := testFleet{t, filepath.Join(t.TempDir(), "fleet")}
	for _, node := range nodes {
		growLegacy(t, f.directory, node, manifestsIn(t, filepath.Join("testdata/kubeadm", version, node), node))
	}
	return f
}

func TestLegacyGenerator_MatchesFixture(t *testing.T) {
	for _, cluster := range []string{"1.37", "1.37-ipv6"} {
		wantSameFiles(t, filesOf(t, newLegacyFleet(t, cluster, nodes()...).directory), filesOf(t, "testdata/legacy/335d436/"+cluster))
	}
}

// partitionPods separates the Pods that can be shared in the base from those that must stay in the node's overlay. It also
// returns the slots of the shared Pods.
func partitionPods(node nodeselect.Node, manifests render.Manifests) (shared, overlayOnly render.Manifests, slots []slot, err error) {
	identity := newNodeIdentity(node.Name, manifests)
	values := map[string]string{}
	for _, m := range manifests {
		w := slotWalker{identity: identity, manifest: m, values: maps.Clone(values)}
		var doc any
		if err := yaml.Unmarshal(m.Content(), &doc); err != nil {
			return nil, nil, nil, fmt.Errorf("decode %s: %w", m.File, err)
		}
		if w.document, err = kyaml.Parse(string(m.Content())); err != nil {
			return nil, nil, nil, fmt.Errorf("decode %s: %w", m.File, err)
		}
		w.walk(doc, nil)
		if w.unaddressable {
			overlayOnly = append(overlayOnly, m)
			continue
		}
		shared = append(shared, m)
		slots = append(slots, w.slots...)
		values = w.values
	}
	return shared, overlayOnly, slots, nil
}

// slotWalker finds the slots of one Pod.
type slotWalker struct {
	identity      nodeIdentity
	manifest      render.Manifest
	document      *kyaml.RNode
	slots         []slot
	values        map[string]string
	unaddressable bool // The Pod has a node-specific value in a field that kustomize cannot address.
}

func (w *slotWalker) walk(value any, path []string) {
	switch value := value.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			if !slices.Contains(sharedFields, key) {
				w.walk(value[key], append(slices.Clone(path), key))
			}
		}
	case []any:
		for i, item := range value {
			w.walk(item, append(slices.Clone(path), itemSelector(item, i)))
		}
	case string:
		w.visitString(value, path)
	}
}

// itemSelector returns the path element that identifies a list item by its name or flag, so that kustomize still finds the
// item after others are added or removed.
func itemSelector(item any, i int) string {
	if fields, ok := item.(map[string]any); ok {
		if name, ok := fields["name"].(string); ok {
			return "[name=" + name + "]"
		}
	}
	if text, ok := item.(string); ok {
		if flagPrefix(text) != "" {
			return "[=" + flagName(text) + "=]"
		}
	}
	return fmt.Sprint("#", i) // This element matches nothing, which makes the item unaddressable.
}

func (w *slotWalker) visitString(value string, path []string) {
	last := path[len(path)-1]
	s := slot{namespace: w.manifest.Namespace, pod: w.manifest.Name, isFlag: strings.HasPrefix(last, "[=")}
	if s.isFlag {
		_, value, _ = strings.Cut(value, "=")
	}
	if !w.identity.isNodeSpecific(w.manifest, last, value) {
		return
	}
	s.path = formatFieldPath(path)
	if found, ok := s.readValue(w.document); !ok || found != value {
		w.unaddressable = true
		return
	}
	s.key = w.assignKey(path, value)
	w.slots = append(w.slots, s)
}

var invalidKeyCharsPattern = regexp.MustCompile(`[^A-Za-z0-9._-]+`)

// assignKey records a value and returns its key. The node's name and address use the keys "name" and "address". Other keys
// are derived from the Pod and the flag or field.
func (w *slotWalker) assignKey(path []string, value string) string {
	switch value {
	case w.identity.name:
		w.values["name"] = value
		return "name"
	case w.identity.address:
		w.values["address"] = value
		return "address"
	}
	file := strings.TrimSuffix(w.manifest.File, ".yaml")
	last := path[len(path)-1]
	tail := strings.Trim(last, "[]=-")
	switch {
	case strings.HasPrefix(last, "[="):
	case len(path) == 3 && path[1] == "annotations":
		// kubeadm's annotations repeat the value of a flag, so they share its key.
		for _, s := range w.slots {
			if w.values[s.key] == value {
				return s.key
			}
		}
		tail = strings.TrimPrefix(strings.TrimPrefix(last, "kubeadm.kubernetes.io/"), file+".")
	case len(path) >= 2 && path[len(path)-1] == "value":
		tail = strings.TrimSuffix(strings.TrimPrefix(path[len(path)-2], "[name="), "]")
	case len(path) >= 3:
		tail = strings.Join(path[len(path)-3:], ".")
	}
	key := strings.Trim(invalidKeyCharsPattern.ReplaceAllString(file+"."+tail, "-"), "-")
	for n, base := 2, key; ; n++ {
		if other, taken := w.values[key]; !taken || other == value {
			w.values[key] = value
			return key
		}
		key = fmt.Sprintf("%s-%d", base, n)
	}
}

// generateComponent returns the kustomize component that fills the slots. Every node's overlay includes it.
func generateComponent(slots []slot) []byte {
	var text strings.Builder
	text.WriteString(componentHeader)
	if len(slots) == 0 {
		text.WriteString("replacements: []\n")
		return []byte(text.String())
	}
	text.WriteString("replacements:\n")
	var keys []string
	for _, s := range slots {
		if slices.Contains(keys, s.key) {
			continue
		}
		keys = append(keys, s.key)
		source := "data." + s.key
		if strings.Contains(s.key, ".") {
			source = "data.[" + s.key + "]"
		}
		fmt.Fprintf(&text, "- source: {kind: ConfigMap, name: %s, fieldPath: %s}\n  targets:\n", valuesName, quoteYAML(source))
		writeTargets(&text, slices.DeleteFunc(slices.Clone(slots), func(other slot) bool { return other.key != s.key }))
	}
	return []byte(text.String())
}

// writeTargets writes the replacement targets of one value, grouped by Pod.
func writeTargets(text *strings.Builder, slots []slot) {
	for i, s := range slots {
		var previous slot
		if i > 0 {
			previous = slots[i-1]
		}
		isSamePod := s.namespace == previous.namespace && s.pod == previous.pod
		if !isSamePod || s.isFlag != previous.isFlag {
			fmt.Fprintf(text, "  - select: %s\n", formatTarget(s.namespace, s.pod))
			if s.isFlag {
				text.WriteString("    options: {delimiter: \"=\", index: 1}\n")
			}
			text.WriteString("    fieldPaths:\n")
		}
		// Paths are quoted only if necessary, because quoting makes the patterns harder to read.
		path := s.path
		if strings.Contains(path, " ") {
			path = quoteYAML(path)
		}
		fmt.Fprintf(text, "    - %s\n", path)
	}
}

const componentHeader = `# Replaces PER-NODE in the base with the values from the values.yaml of each node's overlay. Flags and containers are
# matched by name, so you can add or remove others around them. kustomize matches a name as a regular expression against
# the item's text, including quotes and comments, so each pattern is anchored at both ends.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
`

// insertPlaceholders returns the manifest with the placeholder in each of its slots, for use in the base.
func insertPlaceholders(m render.Manifest, slots []slot) ([]byte, error) {
	document, err := kyaml.Parse(string(m.Content()))
	if err != nil {
		return nil, fmt.Errorf("decode %s: %w", m.File, err)
	}
	for _, s := range slots {
		if s.namespace != m.Namespace || s.pod != m.Name {
			continue
		}
		for _, found := range s.findNodes(document) {
			node := found.YNode()
			flag, _, _ := strings.Cut(node.Value, "=")
			node.Value = placeholder
			if s.isFlag {
				node.Value = flag + "=" + placeholder
			}
			node.Style = 0
		}
	}
	text, err := document.String()
	return []byte(text), err
}

// formatFieldPath joins path elements into a kustomize field path.
func formatFieldPath(path []string) string {
	parts := make([]string, len(path))
	for i, part := range path {
		name, isName := strings.CutPrefix(part, "[name=")
		flag, isFlag := strings.CutPrefix(part, "[=")
		switch {
		case isName:
			part = nameSelector(strings.TrimSuffix(name, "]"))
		case isFlag:
			part = flagSelector(strings.TrimSuffix(flag, "=]"))
		case strings.Contains(part, "."):
			part = "[" + part + "]"
		}
		parts[i] = part
	}
	return strings.Join(parts, ".")
}

// newLegacyBase generates the base and the node-values component from a node's Pods. It returns the files and all Pods, with the
// Pods that cannot be in the base last.
func newLegacyBase(node nodeselect.Node, manifests render.Manifests) (files map[string][]byte, all render.Manifests, err error) {
	for _, m := range manifests {
		if err := checkCopyable(m); err != nil {
			return nil, nil, err
		}
	}
	shared, overlayOnly, slots, err := partitionPods(node, manifests)
	if err != nil {
		return nil, nil, err
	}
	files = map[string][]byte{}
	var names []string
	for _, m := range shared {
		names = append(names, m.File)
		if files[path.Join(baseDir, m.File)], err = insertPlaceholders(m, slots); err != nil {
			return nil, nil, err
		}
	}
	files[baseFile] = []byte(kustomizeHeader + formatList("resources", names))
	files[componentFile] = generateComponent(slots)
	return files, append(shared, overlayOnly...), nil
}

// sharedFields never become slots, because names, references and images are the same on every node.
var sharedFields = []string{"apiVersion", "kind", "name", "namespace", "labels", "image", "mountPath", "fieldPath"}
