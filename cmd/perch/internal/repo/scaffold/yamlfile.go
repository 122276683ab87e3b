package scaffold

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"reflect"
	"regexp"
	"slices"
	"strings"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
)

// yamlFile is a YAML file that users also edit. Encoding preserves its comments, blank lines and line endings.
type yamlFile struct {
	name             string
	root             *kyaml.Node // root is the top-level mapping, which callers edit in place.
	document         *kyaml.Node
	original         []byte
	comments         []string
	unedited         string // unedited is the encoding of the document before any edit.
	hasMoreDocuments bool
}

func readYAMLFile(tree fs.FS, name string) (*yamlFile, error) {
	data, err := fs.ReadFile(tree, name)
	if err != nil {
		return nil, err
	}
	f := &yamlFile{name: name, original: data, document: &kyaml.Node{}}
	decoder := kyaml.NewDecoder(strings.NewReader(normalizeText(data)))
	if err := decoder.Decode(f.document); err != nil {
		return nil, fmt.Errorf("parse %s: %w", name, err)
	}
	if len(f.document.Content) != 1 || f.document.Content[0].Kind != kyaml.MappingNode {
		return nil, fmt.Errorf("parse %s: the document is not a mapping", name)
	}
	f.root = f.document.Content[0]
	f.hasMoreDocuments = !errors.Is(decoder.Decode(&kyaml.Node{}), io.EOF)
	f.comments = collectComments(f.document)
	f.unedited, err = f.marshal(f.root)
	return f, err
}

// normalizeText removes a byte order mark and the carriage returns of a Windows checkout.
func normalizeText(data []byte) string {
	return strings.ReplaceAll(strings.TrimPrefix(string(data), "\ufeff"), "\r\n", "\n")
}

func (f *yamlFile) marshal(root *kyaml.Node) (string, error) {
	document := *f.document
	document.Content = []*kyaml.Node{root}
	style := kyaml.SequenceIndentStyle(kyaml.DeriveSeqIndentStyle(normalizeText(f.original)))
	data, err := kyaml.MarshalWithOptions(&document, &kyaml.EncoderOptions{SeqIndent: style})
	if err != nil {
		return "", fmt.Errorf("encode %s: %w", f.name, err)
	}
	return string(data), nil
}

// encode returns the file's text with root as its content. If nothing was edited, it returns the original bytes.
func (f *yamlFile) encode(root *kyaml.Node) ([]byte, error) {
	text, err := f.marshal(root)
	if err != nil {
		return nil, err
	}
	if text == f.unedited {
		return f.original, nil
	}
	if f.hasMoreDocuments {
		return nil, fmt.Errorf("%s has more than one YAML document, so perch cannot edit it; keep one document in the file, and run the command again", f.name)
	}
	missing := findMissingComments(f.comments, text)
	if hasOwnLayout := f.unedited != normalizeText(f.original); hasOwnLayout || len(missing) > 0 {
		if restored := restoreLayout(normalizeText(f.original), text, missing); restored != text && hasSameContent(restored, text) {
			text = restored
		}
	}
	for _, comment := range findMissingComments(f.comments, text) {
		text += comment + "\n"
	}
	if bytes.Contains(f.original, []byte("\r\n")) {
		text = strings.ReplaceAll(text, "\n", "\r\n")
	}
	return []byte(text), nil
}

// forgetComment allows a comment to be removed. encode restores any other comment that has lost its node.
func (f *yamlFile) forgetComment(comment string) {
	f.comments = slices.DeleteFunc(f.comments, func(other string) bool { return other == comment })
}

func collectComments(node *kyaml.Node) []string {
	var comments []string
	for _, block := range []string{node.HeadComment, node.LineComment, node.FootComment} {
		for line := range strings.Lines(block) {
			if line = strings.TrimSpace(line); line != "" {
				comments = append(comments, line)
			}
		}
	}
	for _, child := range node.Content {
		comments = append(comments, collectComments(child)...)
	}
	return comments
}

func findMissingComments(comments []string, text string) []string {
	return slices.DeleteFunc(slices.Clone(comments), func(comment string) bool { return strings.Contains(text, comment) })
}

// restoreLayout restores the formatting that the encoder drops: blank lines, the spacing within unchanged lines, and the
// comments of removed nodes.
func restoreLayout(original, encoded string, missingComments []string) string {
	oldLines, oldWords := splitLines(original)
	newLines, newWords := splitLines(encoded)
	common := computeLCSLengths(oldWords, newWords)
	var result []string
	for i, j := 0, 0; i < len(oldLines) || j < len(newLines); {
		switch {
		case i < len(oldLines) && j < len(newLines) && oldWords[i] == newWords[j]:
			line := newLines[j]
			if leadingSpaces(line) == leadingSpaces(oldLines[i]) {
				line = oldLines[i]
			}
			result = append(result, line)
			i++
			j++
		case j < len(newLines) && (i == len(oldLines) || common[i][j+1] >= common[i+1][j]):
			result = append(result, newLines[j])
			j++
		default:
			line := strings.TrimSpace(oldLines[i])
			if line == "" {
				result = append(result, "")
			} else if at := slices.IndexFunc(missingComments, func(c string) bool { return strings.HasSuffix(line, c) }); at >= 0 {
				result = append(result, leadingSpaces(oldLines[i])+missingComments[at])
			}
			i++
		}
	}
	return strings.Join(result, "\n") + "\n"
}

// splitLines returns the lines of text, and the same lines with all whitespace removed.
func splitLines(text string) (lines []string, words []any) {
	lines = strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	for _, line := range lines {
		words = append(words, strings.Join(strings.Fields(line), ""))
	}
	return lines, words
}

func leadingSpaces(line string) string {
	return line[:len(line)-len(strings.TrimLeft(line, " "))]
}

func hasSameContent(a, b string) bool {
	first, err := edit.DecodeFields([]byte(a))
	if err != nil {
		return false
	}
	second, err := edit.DecodeFields([]byte(b))
	return err == nil && reflect.DeepEqual(first, second)
}

// findKey returns the index of a key in the content of a mapping node, or -1. The value follows the key.
func findKey(mapping *kyaml.Node, key string) int {
	if mapping == nil || mapping.Kind != kyaml.MappingNode {
		return -1
	}
	for i := 0; i < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return i
		}
	}
	return -1
}

// findValue returns the value of a key in a mapping node, or nil.
func findValue(mapping *kyaml.Node, key string) *kyaml.Node {
	if at := findKey(mapping, key); at >= 0 {
		return mapping.Content[at+1]
	}
	return nil
}

// listItems returns a copy of the list stored under key in a mapping node.
func listItems(mapping *kyaml.Node, key string) []*kyaml.Node {
	if list := findValue(mapping, key); list != nil {
		return slices.Clone(list.Content)
	}
	return nil
}

// withListItems returns a copy of a mapping node with the list under key replaced by items. An emptied list is removed.
func withListItems(mapping *kyaml.Node, key string, items []*kyaml.Node) *kyaml.Node {
	if slices.Equal(items, listItems(mapping, key)) {
		return mapping
	}
	result := *mapping
	result.Content = slices.Clone(mapping.Content)
	list := kyaml.Node{Kind: kyaml.SequenceNode}
	at := findKey(mapping, key)
	switch {
	case at < 0:
		result.Content = append(result.Content, newStringNode(key), &list)
	case len(items) == 0:
		result.Content = slices.Delete(result.Content, at, at+2)
	default:
		if old := mapping.Content[at+1]; len(old.Content) > 0 {
			list = *old
		}
		result.Content[at+1] = &list
	}
	list.Content = items
	return &result
}

func newStringNode(value string) *kyaml.Node {
	node := &kyaml.Node{}
	setString(node, value)
	return node
}

// setString sets a node to a string value and preserves its comments.
func setString(node *kyaml.Node, value string) {
	node.Kind = kyaml.ScalarNode
	node.Tag = kyaml.NodeTagString
	node.Value = value
	if kyaml.IsValueNonString(value) {
		node.Style = kyaml.DoubleQuotedStyle
	}
}

var plainScalarPattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9./_-]*$`)

// quoteYAML returns text as a YAML scalar that is also valid in flow style. If quotes are needed, it uses JSON encoding,
// which is valid YAML.
func quoteYAML(text string) string {
	isKeyword := slices.Contains([]string{"y", "n", "yes", "no", "on", "off", "true", "false", "null"}, strings.ToLower(text))
	if plainScalarPattern.MatchString(text) && !isKeyword {
		return text
	}
	encoded, _ := json.Marshal(text) //nolint:errchkjson // Strings always encode.
	return string(encoded)
}
