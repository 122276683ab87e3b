package strictyaml

import (
	"bytes"
	"strings"
	"unicode/utf8"

	yaml "sigs.k8s.io/yaml/goyaml.v3"

	"github.com/perch-gitops/perch/internal/textfile"
)

// aliasMeter measures the text that aliases add to a stream when it is converted to JSON. The YAML libraries limit only
// the number of nodes that aliases add, so they let 10,000 aliases turn a string of 100 kB into a gigabyte.
type aliasMeter struct {
	maxBytes int
	// anchorBytes holds the expanded size of each anchored node. An anchor stays valid in the later documents of a stream.
	anchorBytes map[*yaml.Node]int
	// aliasedBytes is the total size of the values of all aliases so far.
	aliasedBytes int
}

func newAliasMeter(maxBytes int) *aliasMeter {
	return &aliasMeter{maxBytes: maxBytes, anchorBytes: map[*yaml.Node]int{}}
}

// findExcess adds the aliases of a document, and returns the one that exceeds the limit, or nil. It expands no alias.
func (m *aliasMeter) findExcess(root *yaml.Node) *yaml.Node {
	_, excess := m.measure(root)
	return excess
}

func (m *aliasMeter) measure(n *yaml.Node) (size int, excess *yaml.Node) {
	if n.Kind == yaml.AliasNode {
		size = m.anchorBytes[n.Alias] // An anchor that contains itself has no size yet. Every decoder rejects it.
		if m.aliasedBytes += size; m.aliasedBytes > m.maxBytes {
			return 0, n
		}
		return size, nil
	}
	size = countJSONBytes(n.Value)
	for _, child := range n.Content {
		childSize, excess := m.measure(child)
		if excess != nil {
			return 0, excess
		}
		size += childSize
	}
	if n.Anchor != "" {
		m.anchorBytes[n] = size
	}
	return size, nil
}

// countJSONBytes estimates the size of a string in JSON, with its quotes and a separator.
func countJSONBytes(text string) int {
	size := len(text) + len(`"",`)
	for _, r := range text {
		isShortEscape := strings.ContainsRune("\n\r\t", r)
		if r < ' ' && !isShortEscape || strings.ContainsRune("<>&\u2028\u2029", r) {
			size += len(`\u0000`) - utf8.RuneLen(r)
		}
	}
	return size
}

// mayHaveAliases reports whether data has something that looks like an anchor, and like an alias.
func mayHaveAliases(data []byte) bool {
	text := textfile.Decode(data)
	return hasIndicatedName(text, '&') && hasIndicatedName(text, '*')
}

// hasIndicatedName reports whether text has a word that starts with an indicator and continues with an anchor's name.
func hasIndicatedName(text []byte, indicator byte) bool {
	for {
		i := bytes.IndexByte(text, indicator)
		if i < 0 || i == len(text)-1 {
			return false
		}
		isInsideWord := i > 0 && isNameByte(text[i-1])
		if !isInsideWord && isNameByte(text[i+1]) {
			return true
		}
		text = text[i+1:]
	}
}

// isNameByte reports whether the name of an anchor may contain b (go.yaml.in/yaml, is_alpha).
func isNameByte(b byte) bool {
	isLetter := 'a' <= b && b <= 'z' || 'A' <= b && b <= 'Z'
	isDigit := '0' <= b && b <= '9'
	return isLetter || isDigit || b == '_' || b == '-'
}
