package strictyaml

import (
	"bytes"
	"errors"
	"strings"

	yaml "sigs.k8s.io/yaml/goyaml.v3"
)

// DecodePartialWithText is like DecodePartial, but decodes the keys and scalar values of the mappings at textField as
// the strings that were written. For example, 1.30 and 0644 keep their digits, and "no" does not become a boolean. A
// null value becomes an empty string.
//
// textField is a path without list indices: "nodes.vars" selects the field vars of every item in the list nodes.
func DecodePartialWithText(data []byte, into any, textField string) (problems Problems) {
	doc, err := parseForDecoding(data)
	if err != nil {
		errors.As(err, &problems)
		return problems
	}
	if quoteField(doc.node(), strings.Split(textField, ".")) {
		var rewritten bytes.Buffer
		writeFlow(&rewritten, doc.node())
		data = rewritten.Bytes()
	}
	return doc.decodePartial(data, into)
}

// quoteField quotes the keys and values of the mappings at path, and reports whether it changed any.
func quoteField(n *yaml.Node, path []string) (changed bool) {
	n = resolveAlias(n)
	if n.Kind == yaml.SequenceNode {
		for _, item := range n.Content {
			changed = quoteField(item, path) || changed
		}
	}
	for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		switch {
		case isMergeKey(key):
			changed = quoteField(value, path) || changed
		case len(path) == 0:
			n.Content[i] = quoteScalar(key)
			n.Content[i+1] = quoteScalar(value)
			changed = changed || n.Content[i] != key || n.Content[i+1] != value
		case key.Value == path[0]:
			changed = quoteField(value, path[1:]) || changed
		}
	}
	return changed
}

// quoteScalar returns a quoted copy of n if n is a plain scalar that a parser might not read as a string. Otherwise it
// returns n.
func quoteScalar(n *yaml.Node) *yaml.Node {
	scalar := resolveAlias(n)
	if scalar.Kind != yaml.ScalarNode || scalar.Style != 0 {
		return n
	}
	tag := scalar.ShortTag()
	if tag == "!!str" && !legacyBoolPattern.MatchString(scalar.Value) {
		return n
	}
	quoted := &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Tag: "!!str", Value: scalar.Value, Anchor: n.Anchor, Line: n.Line}
	if tag == "!!null" {
		quoted.Value = ""
	}
	return quoted
}
