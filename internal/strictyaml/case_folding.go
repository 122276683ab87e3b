package strictyaml

import (
	"bytes"
	"maps"
	"reflect"
	"slices"
	"strings"

	yaml "sigs.k8s.io/yaml/goyaml.v3"
)

// DecodeAnyCase is like Decode, but matches field names case-insensitively, as encoding/json does. It is meant for
// files that belong to programs with that behavior. The returned document uses the canonical field names.
func DecodeAnyCase(data []byte, into any) (Document, error) {
	doc, err := parseForDecoding(data)
	if err != nil {
		return doc, err
	}
	if foldKeys(doc.node(), reflect.TypeOf(into)) {
		var rewritten bytes.Buffer
		writeFlow(&rewritten, doc.node())
		data = rewritten.Bytes()
	}
	return doc, doc.decode(data, into)
}

// foldKeys replaces the keys under n with the field names of the type into, and reports whether any key changed.
func foldKeys(n *yaml.Node, into reflect.Type) (changed bool) {
	for into.Kind() == reflect.Pointer {
		into = into.Elem()
	}
	switch {
	case n.Kind == yaml.SequenceNode && into.Kind() == reflect.Slice:
		for _, c := range n.Content {
			changed = foldKeys(c, into.Elem()) || changed
		}
	case n.Kind == yaml.MappingNode && into.Kind() == reflect.Struct:
		known := jsonFields(into)
		for i := 0; i+1 < len(n.Content); i += 2 {
			key := n.Content[i]
			for _, name := range slices.Sorted(maps.Keys(known)) {
				if known[key.Value] == nil && strings.EqualFold(name, key.Value) {
					key.Value = name
					changed = true
				}
			}
			if field := known[key.Value]; field != nil {
				changed = foldKeys(n.Content[i+1], field) || changed
			}
		}
	}
	return changed
}
