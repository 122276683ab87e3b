package scaffold

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// placeholder marks a node-specific value in the base.
const placeholder = "PER-NODE"

// slot is a field of a Pod in the base that is filled with a node-specific value.
type slot struct {
	key       string // key is the value's key in the node's values ConfigMap.
	namespace string
	pod       string
	path      string // path is a field path in the syntax of kustomize replacements.
	isFlag    bool   // For a flag, the value is the part after the first "=".
}

// podName returns the Pod's name as namespace/name.
func (s slot) podName() string { return s.namespace + "/" + s.pod }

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

// sharedFields never become slots, because names, references and images are the same on every node.
var sharedFields = []string{"apiVersion", "kind", "name", "namespace", "labels", "image", "mountPath", "fieldPath"}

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

var flagPattern = regexp.MustCompile(`^(--?[A-Za-z][A-Za-z0-9_.-]*)=`)

// itemSelector returns the path element that identifies a list item by its name or flag, so that kustomize still finds the
// item after others are added or removed.
func itemSelector(item any, i int) string {
	if fields, ok := item.(map[string]any); ok {
		if name, ok := fields["name"].(string); ok {
			return "[name=" + name + "]"
		}
	}
	if text, ok := item.(string); ok {
		if flag := flagPattern.FindStringSubmatch(text); flag != nil {
			return "[=" + flag[1] + "=]"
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
