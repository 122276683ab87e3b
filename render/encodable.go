package render

import (
	"encoding/json"
	"slices"

	corev1 "k8s.io/api/core/v1"
	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/kustomize/api/resource"
	"sigs.k8s.io/kustomize/kyaml/yaml"
)

// makeEncodable prepares an object for its conversion to JSON, which writes it as YAML and parses it again
// (kyaml/yaml/rnode.go, MarshalJSON). Flow style preserves multi-line strings; see checkFile.
func makeEncodable(object *resource.Resource) {
	object.YNode().Style = yaml.FlowStyle
	prepareForFlowStyle(object.YNode(), object.GetKind(), nil)
}

// listItem stands for any list index in a path of keys.
const listItem = "[]"

// prepareForFlowStyle changes the nodes that would not survive the conversion. path leads to n in an object of the given
// kind.
func prepareForFlowStyle(n *yaml.Node, kind string, path []string) {
	clearComments(n)
	switch n.Kind {
	case yaml.MappingNode:
		for entry := range slices.Chunk(n.Content, 2) {
			key, value := entry[0], entry[1]
			clearComments(key)
			// kustomize adds keys without a type (kyaml/yaml/fns.go, FieldSetter), so 9000 would be read as a number.
			if key.Tag == yaml.NodeTagEmpty && key.Value != "<<" {
				key.Tag = yaml.NodeTagString
			}
			prepareForFlowStyle(value, kind, append(path, key.Value))
		}
	case yaml.SequenceNode:
		for _, item := range n.Content {
			prepareForFlowStyle(item, kind, append(path, listItem))
		}
	case yaml.ScalarNode:
		// In flow style, the encoder writes an omitted value, as in "args:", as an empty string. Where a string is valid,
		// that string is part of existing digests and has to stay.
		if n.Value == "" && n.Tag == yaml.NodeTagNull && !acceptsEmptyString(kind, path) {
			n.Value = "null"
		}
	}
}

// clearComments removes the comments of a node, because the encoder can misplace them in flow style. Files in UTF-16
// still have theirs.
func clearComments(n *yaml.Node) {
	n.HeadComment = ""
	n.LineComment = ""
	n.FootComment = ""
}

// acceptsEmptyString reports whether an empty string can be decoded at a path in an object of the given kind.
func acceptsEmptyString(kind string, path []string) bool {
	var value any = ""
	for _, key := range slices.Backward(path) {
		if key == listItem {
			value = []any{value}
		} else {
			value = map[string]any{key: value}
		}
	}
	var object any = new(corev1.Pod)
	switch kind {
	case "ConfigMap":
		object = new(corev1.ConfigMap)
	case "Secret":
		object = new(corev1.Secret)
	}
	text, err := json.Marshal(value)
	return err == nil && kjson.UnmarshalCaseSensitivePreserveInts(text, object) == nil
}
