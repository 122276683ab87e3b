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

// placeholder stands in base where each node has its own value.
const placeholder = "PER-NODE"

// slot is a field of a Pod in base for which each node has its own value.
type slot struct {
	key       string // of the ConfigMap with the node's values
	namespace string
	pod       string
	path      string // as kustomize's replacements write it
	flag      bool   // the value is what follows the first "="
}

// of names the Pod as its manifest does.
func (s slot) of() string { return s.namespace + "/" + s.pod }

// divide separates the Pods that base can have, with their slots, from those that only this node can have.
func divide(node nodeselect.Node, manifests render.Manifests) (shared, own render.Manifests, slots []slot, err error) {
	marks := newIdentity(node.Name, manifests)
	values := map[string]string{} // by key
	for _, m := range manifests {
		w := slotWalker{marks: marks, manifest: m, values: maps.Clone(values)}
		var doc any
		if err := yaml.Unmarshal(m.Content(), &doc); err != nil {
			return nil, nil, nil, fmt.Errorf("decode %s: %w", m.File, err)
		}
		if w.document, err = kyaml.Parse(string(m.Content())); err != nil {
			return nil, nil, nil, fmt.Errorf("decode %s: %w", m.File, err)
		}
		if w.walk(doc, nil); w.unaddressable {
			own = append(own, m)
			continue
		}
		shared, slots, values = append(shared, m), append(slots, w.slots...), w.values
	}
	return shared, own, slots, nil
}

// slotWalker finds the slots of one Pod.
type slotWalker struct {
	marks         identity
	manifest      render.Manifest
	document      *kyaml.RNode
	slots         []slot
	values        map[string]string
	unaddressable bool // a value of the node is at a place that kustomize cannot address
}

// Names are references: they are the same on every node, and so is the image.
var sameEverywhere = []string{"apiVersion", "kind", "name", "namespace", "labels", "image", "mountPath", "fieldPath"}

func (w *slotWalker) walk(value any, path []string) {
	switch value := value.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			if !slices.Contains(sameEverywhere, key) {
				w.walk(value[key], append(slices.Clone(path), key))
			}
		}
	case []any:
		for i, item := range value {
			w.walk(item, append(slices.Clone(path), element(item, i)))
		}
	case string:
		w.text(value, path)
	}
}

var flagPattern = regexp.MustCompile(`^(--?[A-Za-z][A-Za-z0-9_.-]*)=`)

// element returns the name or the flag by which kustomize finds an item of a list, even after others were added or
// removed.
func element(item any, i int) string {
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
	return fmt.Sprint("#", i) // there is no such name
}

func (w *slotWalker) text(value string, path []string) {
	last := path[len(path)-1]
	s := slot{namespace: w.manifest.Namespace, pod: w.manifest.Name, flag: strings.HasPrefix(last, "[=")}
	if s.flag {
		_, value, _ = strings.Cut(value, "=")
	}
	if !w.marks.own(w.manifest, last, value) {
		return
	}
	s.path = fieldPath(path)
	if found, ok := s.value(w.document); !ok || found != value {
		w.unaddressable = true
		return
	}
	s.key = w.key(path, value)
	w.slots = append(w.slots, s)
}

var notInKey = regexp.MustCompile(`[^A-Za-z0-9._-]+`)

// key names a value: "name" and "address" if it is just that, else after its Pod and its flag or field.
func (w *slotWalker) key(path []string, value string) string {
	switch value {
	case w.marks.name:
		w.values["name"] = value
		return "name"
	case w.marks.address:
		w.values["address"] = value
		return "address"
	}
	file, last := strings.TrimSuffix(w.manifest.File, ".yaml"), path[len(path)-1]
	tail := strings.Trim(last, "[]=-")
	switch {
	case strings.HasPrefix(last, "[="):
	case len(path) == 3 && path[1] == "annotations":
		for _, s := range w.slots { // kubeadm's annotations say what a flag says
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
	key := strings.Trim(notInKey.ReplaceAllString(file+"."+tail, "-"), "-")
	for n, base := 2, key; ; n++ {
		if other, taken := w.values[key]; !taken || other == value {
			w.values[key] = value
			return key
		}
		key = fmt.Sprintf("%s-%d", base, n)
	}
}
