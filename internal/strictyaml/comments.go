package strictyaml

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"unicode/utf8"

	yaml "sigs.k8s.io/yaml/goyaml.v3"
)

// lineBreaks holds the characters that end a comment (is_break in the parser's yamlprivateh.go).
const lineBreaks = "\n\r\u0085\u2028\u2029"

// maxNumberSigns bounds the memory that the marks of removeComments need.
const maxNumberSigns = 200_000

// markPattern matches a "#" that is marked with its offset.
var markPattern = regexp.MustCompile(`#@(\d+)@`)

// removeComments returns data, the source of docs, without its comments. Everything else stays as it is written, which an
// encoder would not guarantee. It returns data if that is not UTF-8, or if a value would change.
func removeComments(data []byte, docs []Document) []byte {
	if count := bytes.Count(data, []byte("#")); count == 0 || count > maxNumberSigns || !utf8.Valid(data) {
		return data
	}
	isInScalar, err := findNumberSignsInScalars(data)
	if err != nil {
		return data
	}
	var out []byte
	for offset := 0; offset < len(data); {
		if data[offset] != '#' || isInScalar[offset] {
			out = append(out, data[offset])
			offset++
			continue
		}
		out = bytes.TrimRight(out, " \t")
		length := bytes.IndexAny(data[offset:], lineBreaks)
		if length < 0 {
			break
		}
		offset += length
	}
	// The empty line that a comment leaves behind can become part of a block scalar.
	if after, err := ParseDocuments(out); err != nil || !slices.Equal(listScalars(after), listScalars(docs)) {
		return data
	}
	return out
}

// findNumberSignsInScalars returns the offsets of the "#" characters that belong to a key or a value. The parser does not
// report the positions of comments, so each "#" is marked with its offset, and the marks are read from the parsed scalars.
func findNumberSignsInScalars(data []byte) (map[int]bool, error) {
	var marked []byte
	for offset, b := range data {
		marked = append(marked, b)
		if b == '#' {
			marked = fmt.Appendf(marked, "@%d@", offset)
		}
	}
	docs, err := ParseDocuments(marked)
	if err != nil {
		return nil, err
	}
	offsets := map[int]bool{}
	for _, scalar := range listScalars(docs) {
		for _, match := range markPattern.FindAllStringSubmatch(scalar, -1) {
			if offset, err := strconv.Atoi(match[1]); err == nil {
				offsets[offset] = true
			}
		}
	}
	return offsets, nil
}

// listScalars returns the keys and values of docs in document order.
func listScalars(docs []Document) (scalars []string) {
	var visit func(n *yaml.Node)
	visit = func(n *yaml.Node) {
		if n.Kind == yaml.ScalarNode {
			scalars = append(scalars, n.Value)
		}
		for _, child := range n.Content {
			visit(child)
		}
	}
	for _, d := range docs {
		visit(d.node())
	}
	return scalars
}
