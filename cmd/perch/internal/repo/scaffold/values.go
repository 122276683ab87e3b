package scaffold

import (
	"fmt"
	"strings"

	"sigs.k8s.io/kustomize/kyaml/utils"
	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/render"
)

// valuesName is the ConfigMap that a node's values are in. It is never rendered: only replacements read it.
const valuesName = "node-values"

// nodes returns what kustomize finds at a slot; for a flag, with any value.
func (s slot) nodes(document *kyaml.RNode) []*kyaml.RNode {
	path := strings.Replace(s.path, "="+placeholder+itemEnd, "=", 1)
	list, err := document.Pipe(&kyaml.PathMatcher{Path: utils.SmarterPathSplitter(path, ".")})
	if err != nil || list == nil {
		return nil
	}
	found, _ := list.Elements()
	return found
}

// value reads what a Pod has at a slot.
func (s slot) value(document *kyaml.RNode) (string, bool) {
	found := s.nodes(document)
	if len(found) != 1 || found[0].YNode().Kind != kyaml.ScalarNode {
		return "", false
	}
	value := found[0].YNode().Value
	if s.flag {
		_, value, _ = strings.Cut(value, "=")
	}
	return value, true
}

// withPlaceholders returns a Pod for base.
func withPlaceholders(m render.Manifest, slots []slot) ([]byte, error) {
	document, err := kyaml.Parse(string(m.Content()))
	if err != nil {
		return nil, fmt.Errorf("decode %s: %w", m.File, err)
	}
	for _, s := range slots {
		if s.namespace != m.Namespace || s.pod != m.Name {
			continue
		}
		for _, found := range s.nodes(document) {
			node := found.YNode()
			flag, _, _ := strings.Cut(node.Value, "=")
			if node.Value = placeholder; s.flag {
				node.Value = flag + "=" + placeholder
			}
			node.Style = 0
		}
	}
	text, err := document.String()
	return []byte(text), err
}

// valuesOf reads a node's values from its Pods. A value that no Pod has gets the placeholder, since nothing uses it.
func valuesOf(slots []slot, name string, manifests render.Manifests) map[string]string {
	values, known := map[string]string{}, map[string]string{"name": name} // a Pod may name another node where the first one's named its own
	if address := newIdentity(name, manifests).address; address != "" {
		known["address"] = address
	}
	documents := map[string]*kyaml.RNode{}
	for _, m := range manifests {
		if document, err := kyaml.Parse(string(m.Content())); err == nil {
			documents[m.String()] = document
		}
	}
	for _, s := range slots {
		if _, found := known[s.key]; !found && documents[s.of()] != nil {
			if value, ok := s.value(documents[s.of()]); ok {
				known[s.key] = value
			}
		}
		if values[s.key] = known[s.key]; values[s.key] == "" {
			values[s.key] = placeholder
		}
	}
	return values
}

func valuesDocument(values map[string]string) []byte {
	data, err := yaml.Marshal(map[string]any{"data": values})
	if err != nil {
		panic("scaffold: marshal texts: " + err.Error())
	}
	return append([]byte(valuesHead), data...)
}

const valuesHead = `# What is this node's alone. components/node-values puts it into the Pods of base; it becomes no object of its own.
apiVersion: v1
kind: ConfigMap
metadata:
  name: ` + valuesName + `
  annotations: {config.kubernetes.io/local-config: "true"}
`
