package scaffold

import (
	"cmp"
	"maps"
	"path"
	"strings"

	"sigs.k8s.io/kustomize/kyaml/utils"
	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/render"
)

// This file reads and writes the values of the layout that perch init generated in releases 0.1.0 and 0.2.0.

// valuesFile is the file in a node's overlay that holds its values.
const valuesFile = "values.yaml"

// valuesName is the name of the ConfigMap that holds a node's values. Only replacements read it; it is never rendered.
const valuesName = "node-values"

// findNodes returns the YAML nodes that the slot's path matches. A flag matches regardless of its value.
func (s slot) findNodes(document *kyaml.RNode) []*kyaml.RNode {
	path := strings.Replace(s.path, "="+placeholder+itemEnd, "=", 1)
	list, err := document.Pipe(&kyaml.PathMatcher{Path: utils.SmarterPathSplitter(path, ".")})
	if err != nil || list == nil {
		return nil
	}
	found, _ := list.Elements()
	return found
}

// readValue returns the value of the slot in a Pod. It returns false unless the path matches exactly one scalar.
func (s slot) readValue(document *kyaml.RNode) (string, bool) {
	found := s.findNodes(document)
	if len(found) != 1 || found[0].YNode().Kind != kyaml.ScalarNode {
		return "", false
	}
	value := found[0].YNode().Value
	if s.isFlag {
		_, value, _ = strings.Cut(value, "=")
	}
	return value, true
}

// extractValues reads a node's values from its Pods. A value that no Pod uses is set to the placeholder.
func extractValues(slots []slot, name string, manifests render.Manifests) map[string]string {
	values := map[string]string{}
	// The name is not read from a slot, because a Pod may refer to another node where the first node referred to itself.
	known := map[string]string{"name": name}
	if address := newNodeIdentity(name, manifests).address; address != "" {
		known["address"] = address
	}
	documents := map[string]*kyaml.RNode{}
	for _, m := range manifests {
		if document, err := kyaml.Parse(string(m.Content())); err == nil {
			documents[m.String()] = document
		}
	}
	for _, s := range slots {
		if _, found := known[s.key]; !found && documents[s.podName()] != nil {
			if value, ok := s.readValue(documents[s.podName()]); ok {
				known[s.key] = value
			}
		}
		values[s.key] = cmp.Or(known[s.key], placeholder)
	}
	return values
}

func encodeValues(values map[string]string) []byte {
	data, err := yaml.Marshal(map[string]any{"data": values})
	if err != nil {
		panic("scaffold: marshal values: " + err.Error())
	}
	return append([]byte(valuesHeader), data...)
}

const valuesHeader = `# Node-specific values. components/node-values substitutes them into the Pods of the base. This ConfigMap is not deployed.
apiVersion: v1
kind: ConfigMap
metadata:
  name: ` + valuesName + `
  annotations: {config.kubernetes.io/local-config: "true"}
`

// updateValues writes the values that differ between previous and current to the values file, and reports whether the file
// changed.
func (o *overlay) updateValues(previous, current map[string]string) (bool, error) {
	name := path.Join(o.directory, valuesFile)
	if maps.Equal(previous, current) || !o.repository.hasFile(name) {
		return false, nil
	}
	file, err := edit.ReadYAMLFile(o.repository.tree, name)
	if err != nil {
		return false, err
	}
	if name := edit.FindValue(edit.FindValue(file.Root, "metadata"), "name"); name == nil || name.Value != valuesName {
		return false, nil
	}
	changed := false
	for key, value := range current {
		node := edit.FindValue(edit.FindValue(file.Root, "data"), key)
		if node != nil && value != placeholder && value != previous[key] {
			edit.SetString(node, value)
			changed = true
		}
	}
	data, err := file.Encode(file.Root)
	if err != nil {
		return false, err
	}
	o.repository.putFile(name, data)
	return changed, nil
}
