package edit

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"reflect"
	"regexp"
	"slices"
	"strings"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/internal/textfile"
)

// YAMLFile is a YAML file that users also edit. Encoding preserves its comments, blank lines, document markers and line endings.
type YAMLFile struct {
	Name             string
	Root             *kyaml.Node // Root is the top-level mapping, which callers edit in place.
	document         *kyaml.Node
	Original         []byte
	Comments         []string
	unedited         string // unedited is the encoding of the document before any edit.
	HasMoreDocuments bool
	// start holds the lines up to the marker "---", and end those from the marker "...". The encoder drops both markers.
	start, end string
}

var (
	documentStartPattern = regexp.MustCompile(`\A(([ \t]*(#.*)?|%.*)\n)*---([ \t]+(#.*)?)?\n`)
	documentEndPattern   = regexp.MustCompile(`(?m)^\.\.\.(\s+#.*)*\s*\z`)
	commentPattern       = regexp.MustCompile(`#.*\S`)
)

// ReadYAMLFile parses a file whose first document is a mapping.
func ReadYAMLFile(tree fs.FS, name string) (*YAMLFile, error) {
	data, err := fs.ReadFile(tree, name)
	if err != nil {
		return nil, err
	}
	f := &YAMLFile{Name: name, Original: data, document: &kyaml.Node{}}
	text := NormalizeText(data)
	f.start = documentStartPattern.FindString(text)
	f.end = documentEndPattern.FindString(text)
	// Blank lines take the place of the start, so that nodes keep their line numbers.
	body := strings.Repeat("\n", strings.Count(f.start, "\n")) + text[len(f.start):len(text)-len(f.end)]
	decoder := kyaml.NewDecoder(strings.NewReader(body))
	if err := decoder.Decode(f.document); err != nil {
		return nil, fmt.Errorf("parse %s: %w", name, err)
	}
	if len(f.document.Content) != 1 || f.document.Content[0].Kind != kyaml.MappingNode {
		return nil, fmt.Errorf("parse %s: the document is not a mapping", name)
	}
	f.Root = f.document.Content[0]
	f.HasMoreDocuments = !errors.Is(decoder.Decode(&kyaml.Node{}), io.EOF)
	f.Comments = append(commentPattern.FindAllString(f.start+f.end, -1), CollectComments(f.document)...)
	f.unedited, err = f.marshal(f.Root)
	return f, err
}

// NormalizeText decodes a file, and removes the carriage returns of a Windows checkout.
func NormalizeText(data []byte) string {
	return strings.ReplaceAll(string(textfile.Decode(data)), "\r\n", "\n")
}

func (f *YAMLFile) marshal(root *kyaml.Node) (string, error) {
	document := *f.document
	document.Content = []*kyaml.Node{root}
	style := kyaml.SequenceIndentStyle(kyaml.DeriveSeqIndentStyle(NormalizeText(f.Original)))
	data, err := kyaml.MarshalWithOptions(&document, &kyaml.EncoderOptions{SeqIndent: style})
	if err != nil {
		return "", fmt.Errorf("encode %s: %w", f.Name, err)
	}
	return f.start + string(data) + f.end, nil
}

// Encode returns the file's text with root as its content. If nothing was edited, it returns the original bytes.
func (f *YAMLFile) Encode(root *kyaml.Node) ([]byte, error) {
	text, err := f.marshal(root)
	if err != nil {
		return nil, err
	}
	if text == f.unedited {
		return f.Original, nil
	}
	if f.HasMoreDocuments {
		return nil, fmt.Errorf("%s has more than one YAML document, so perch cannot edit it; keep one document in the file, and run the command again", f.Name)
	}
	missing := findMissingComments(f.Comments, text)
	if hasOwnLayout := f.unedited != NormalizeText(f.Original); hasOwnLayout || len(missing) > 0 {
		if restored := restoreLayout(NormalizeText(f.Original), text, missing); restored != text && hasSameContent(restored, text) {
			text = restored
		}
	}
	for _, comment := range findMissingComments(f.Comments, text) {
		text += comment + "\n"
	}
	if bytes.Contains(textfile.Decode(f.Original), []byte("\r\n")) {
		text = strings.ReplaceAll(text, "\n", "\r\n")
	}
	return []byte(text), nil
}

// ForgetComment allows a comment to be removed. Encode restores any other comment that has lost its node.
func (f *YAMLFile) ForgetComment(comment string) {
	f.Comments = slices.DeleteFunc(f.Comments, func(other string) bool { return other == comment })
}

// CollectComments returns the comment lines of a node and its descendants.
func CollectComments(node *kyaml.Node) []string {
	var comments []string
	for _, block := range []string{node.HeadComment, node.LineComment, node.FootComment} {
		for line := range strings.Lines(block) {
			if line = strings.TrimSpace(line); line != "" {
				comments = append(comments, line)
			}
		}
	}
	for _, child := range node.Content {
		comments = append(comments, CollectComments(child)...)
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
	common := ComputeLCSLengths(oldWords, newWords)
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
	first, err := DecodeFields([]byte(a))
	if err != nil {
		return false
	}
	second, err := DecodeFields([]byte(b))
	return err == nil && reflect.DeepEqual(first, second)
}

// FindKey returns the index of a key in the content of a mapping node, or -1. The value follows the key.
func FindKey(mapping *kyaml.Node, key string) int {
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

// FindValue returns the value of a key in a mapping node, or nil.
func FindValue(mapping *kyaml.Node, key string) *kyaml.Node {
	if at := FindKey(mapping, key); at >= 0 {
		return mapping.Content[at+1]
	}
	return nil
}

// ListItems returns a copy of the list stored under key in a mapping node.
func ListItems(mapping *kyaml.Node, key string) []*kyaml.Node {
	if list := FindValue(mapping, key); list != nil {
		return slices.Clone(list.Content)
	}
	return nil
}

// WithListItems returns a copy of a mapping node with the list under key replaced by items. An emptied list is removed.
func WithListItems(mapping *kyaml.Node, key string, items []*kyaml.Node) *kyaml.Node {
	if slices.Equal(items, ListItems(mapping, key)) {
		return mapping
	}
	result := *mapping
	result.Content = slices.Clone(mapping.Content)
	list := kyaml.Node{Kind: kyaml.SequenceNode}
	at := FindKey(mapping, key)
	switch {
	case at < 0:
		result.Content = append(result.Content, NewStringNode(key), &list)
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

// NewStringNode returns a scalar that is always read as a string.
func NewStringNode(value string) *kyaml.Node {
	node := &kyaml.Node{}
	SetString(node, value)
	return node
}

// SetString sets a node to a string value and preserves its comments.
func SetString(node *kyaml.Node, value string) {
	node.Kind = kyaml.ScalarNode
	node.Tag = kyaml.NodeTagString
	node.Value = value
	if kyaml.IsValueNonString(value) {
		node.Style = kyaml.DoubleQuotedStyle
	}
}
