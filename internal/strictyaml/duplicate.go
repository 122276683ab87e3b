package strictyaml

import (
	"encoding/json"
	"fmt"
	"regexp"

	yaml "sigs.k8s.io/yaml/goyaml.v3"
)

// maxDuplicateFieldBytes ends the search for duplicates, because each problem repeats the path of its mapping.
const maxDuplicateFieldBytes = 16 << 10

// DuplicateKeys returns a problem for each key that is repeated within a mapping or is not a scalar, up to a limit. The
// kubelet and kustomize would silently use one of the duplicates.
func (d Document) DuplicateKeys() Problems {
	var finder duplicateFinder
	finder.walk(d.node(), nil)
	return finder.problems
}

type duplicateFinder struct {
	problems Problems
	// fieldBytes is the total length of the fields of the problems.
	fieldBytes int
}

func (f *duplicateFinder) report(key *yaml.Node, path *fieldPath, message string) {
	if f.fieldBytes < maxDuplicateFieldBytes {
		field := path.String()
		f.fieldBytes += len(field)
		f.problems = append(f.problems, Problem{Line: key.Line, Field: field, Message: message})
	}
}

func (f *duplicateFinder) walk(n *yaml.Node, path *fieldPath) {
	switch n.Kind {
	case yaml.SequenceNode:
		for i, c := range n.Content {
			f.walk(c, path.withIndex(i))
		}
	case yaml.MappingNode:
		firstLines := map[string]int{}
		for i := 0; i+1 < len(n.Content); i += 2 {
			k := resolveAlias(n.Content[i])
			if k.Kind != yaml.ScalarNode {
				f.report(k, path, "keys must be strings")
				continue
			}
			field := path.withKey(k.Value)
			name := canonicalKey(k)
			if firstLine, isDuplicate := firstLines[name]; isDuplicate && name != k.Value {
				f.report(k, field, fmt.Sprintf("duplicate key: YAML reads it as %q, first defined on line %d; quote the key to make it a string", name, firstLine))
			} else if isDuplicate {
				f.report(k, field, fmt.Sprintf("duplicate key, first defined on line %d", firstLine))
			} else {
				firstLines[name] = k.Line
			}
			// The content of an alias is checked at its anchor.
			f.walk(n.Content[i+1], field)
		}
	}
}

var (
	// nonStringPattern matches plain scalars that YAML 1.1 may read as a number or a boolean.
	nonStringPattern = regexp.MustCompile(`^([-+.0-9]|(?i:y|n|yes|no|on|off|true|false)$)`)
	// legacyBoolPattern matches scalars that are booleans in YAML 1.1 but strings in YAML 1.2.
	legacyBoolPattern = regexp.MustCompile(`^(?i:y|n|yes|no|on|off)$`)
)

// canonicalKey returns a key as it is read by the YAML 1.1 parser that decodes the values. For that parser, 0x1 and 1
// are the same key, as are yes and "true", and which of the two values wins is nondeterministic.
func canonicalKey(key *yaml.Node) string {
	tagged := key.Style&yaml.TaggedStyle != 0
	if !tagged && (key.Style != 0 || !nonStringPattern.MatchString(key.Value)) {
		return key.Value
	}
	unanchored := *key
	unanchored.Anchor = ""
	text, err := yaml.Marshal(&yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{&unanchored, {Kind: yaml.ScalarNode, Value: "0"}}})
	if err != nil {
		return key.Value
	}
	decoded := map[string]any{}
	if text, err = toJSON(text); err != nil || json.Unmarshal(text, &decoded) != nil {
		return key.Value
	}
	for name := range decoded {
		return name
	}
	return key.Value
}
