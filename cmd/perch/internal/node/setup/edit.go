package setup

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// A YAML encoder drops blank lines, moves comments and changes quotes, so this file edits the text instead. The parser
// reports where a node starts but not where it ends. Each edit therefore generates candidates, and accepts the first one
// that decodes to exactly the intended data.

const byteOrderMark = "\uFEFF"

// setting is a value for one field of the agent configuration.
type setting struct {
	path []string
	// value is a string, a bool, an int64, a listItem, or nil to remove a mapping.
	value any
	// flag is the command-line flag that provided the value. It is empty for a detected value.
	flag string
}

// listItem is a value that is added to a list, rather than replacing it.
type listItem string

// newSetting returns a setting for a field such as "source.url".
func newSetting(field string, value any) setting {
	return setting{path: strings.Split(field, "."), value: value}
}

// field returns the name of the setting as validation errors spell it.
func (s setting) field() string {
	if isMapKey := len(s.path) == 3 && s.path[0] == "node"; isMapKey {
		return fmt.Sprintf("node.%s[%s]", s.path[1], s.path[2])
	}
	return strings.Join(s.path, ".")
}

func (s setting) String() string {
	if item, isItem := s.value.(listItem); isItem {
		return "add " + formatValue(string(item)) + " to " + s.field()
	}
	if s.value == nil {
		return "remove " + s.field()
	}
	if url, isText := s.value.(string); isText && s.field() == "source.url" {
		return "set source.url to " + formatValue(redactSource(url))
	}
	return "set " + s.field() + " to " + formatValue(s.value)
}

// document is an agent configuration that is being edited.
type document struct {
	// text has no byte order mark, and is empty or ends with a line break.
	text    string
	hasBOM  bool
	newline string
	// applied lists the settings that changed the text.
	applied []setting
}

func parseDocument(content []byte) (*document, error) {
	if !utf8.Valid(content) {
		return nil, errors.New("the file is not UTF-8 text; convert it, for example with `iconv -f UTF-16 -t UTF-8`")
	}
	d := &document{newline: "\n"}
	d.text, d.hasBOM = strings.CutPrefix(string(content), byteOrderMark)
	if strings.Contains(d.text, "\r\n") {
		d.newline = "\r\n"
	}
	if d.text != "" && !strings.HasSuffix(d.text, "\n") {
		d.text += d.newline
	}
	if _, err := strictyaml.ParseDocuments(content); err != nil {
		return nil, err
	}
	if _, err := decodeMapping(d.text); err != nil {
		return nil, fmt.Errorf("the file must contain a YAML mapping without duplicate keys: %w", err)
	}
	return d, nil
}

func (d *document) bytes() []byte {
	if d.hasBOM {
		return []byte(byteOrderMark + d.text)
	}
	return []byte(d.text)
}

// get returns the value at a path, or nil.
func (d *document) get(path ...string) any {
	var value any
	value, _ = decodeMapping(d.text) // The text was decoded before it was accepted.
	for _, key := range path {
		mapping, _ := value.(map[string]any)
		value = mapping[key]
	}
	return value
}

// apply changes the text so that it contains the settings. A value that is replaced remains in a comment, without any password.
func (d *document) apply(settings ...setting) error {
	for _, s := range settings {
		if err := d.applySetting(s); err != nil {
			return err
		}
	}
	return nil
}

func (d *document) applySetting(s setting) error {
	data, err := decodeMapping(d.text)
	if err != nil {
		return err
	}
	var root kyaml.Node
	if err := kyaml.Unmarshal([]byte(d.text), &root); err != nil {
		return err
	}
	setValue(data, s.path, s.value)
	if decodesTo(d.text, data) {
		return nil
	}
	for candidate := range d.proposeEdits(&root, s) {
		if decodesTo(candidate, data) {
			d.text = candidate
			d.applied = append(d.applied, s)
			return nil
		}
	}
	// The message omits the value, because it has not been validated and may be a URL with a password.
	return fmt.Errorf("cannot set %s without changing other content, for example because of a YAML anchor or a multi-line value; edit the file, then run this command again", s.field())
}

// proposeEdits returns texts that may contain the setting, with the most conventional first.
func (d *document) proposeEdits(root *kyaml.Node, s setting) iter.Seq[string] {
	lastLine := strings.Count(d.text, "\n")
	if len(root.Content) == 0 {
		return d.insertLines(formatBlock(s.path, s.value, 0), lastLine)
	}
	var key *kyaml.Node
	node, path := root.Content[0], s.path
	for len(path) > 0 && node.Kind == kyaml.MappingNode {
		i := edit.FindKey(node, path[0])
		if i < 0 {
			break
		}
		key, node, path = node.Content[i], node.Content[i+1], path[1:]
	}
	item, isItem := s.value.(listItem)
	isFlow := node.Style&kyaml.FlowStyle != 0
	switch {
	case node.Kind == kyaml.MappingNode && len(path) > 0 && isFlow:
		return d.insertInFlow(node, '}', formatValue(path[0])+": "+formatFlow(path[1:], s.value))
	case node.Kind == kyaml.MappingNode && len(path) > 0 && key == nil:
		// A section goes at the end, because the comments after the last section may describe its fields.
		section := formatBlock(path, s.value, node.Column-1)
		return concat(d.insertLines(section, lastLine), d.insertLines(section, findLastLine(node)))
	case node.Kind == kyaml.MappingNode && len(path) > 0:
		return d.insertLines(formatBlock(path, s.value, node.Column-1), findLastLine(node))
	case node.Kind == kyaml.SequenceNode && isItem && isFlow:
		return d.insertInFlow(node, ']', formatValue(string(item)))
	case node.Kind == kyaml.SequenceNode && isItem:
		return d.insertLines([]string{strings.Repeat(" ", node.Column-1) + "- " + formatValue(string(item))}, findLastLine(node))
	case key == nil:
		return d.insertLines(formatBlock(path, s.value, 0), lastLine)
	case len(path) > 0:
		return concat(d.insertLines(formatBlock(path, s.value, key.Column+1), key.Line), d.replaceValue(root, key, node, formatFlow(path, s.value)))
	case node.Kind == kyaml.MappingNode && !isFlow && s.value == nil:
		return d.removeBlock(root, key, node)
	default:
		return d.replaceValue(root, key, node, formatFlow(nil, s.value))
	}
}

// insertLines proposes inserting lines after the given line, and then after each later one.
func (d *document) insertLines(lines []string, after int) iter.Seq[string] {
	inserted := strings.Join(lines, d.newline) + d.newline
	return func(yield func(string) bool) {
		for line := after; line <= strings.Count(d.text, "\n"); line++ {
			offset := d.findOffset(line+1, 1)
			if !yield(d.text[:offset] + inserted + d.text[offset:]) {
				return
			}
		}
	}
}

// insertInFlow proposes inserting an entry before each closing bracket that follows the start of a flow collection.
func (d *document) insertInFlow(collection *kyaml.Node, bracket byte, entry string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for offset := d.findOffset(collection.Line, collection.Column); offset < len(d.text); offset++ {
			if d.text[offset] != bracket {
				continue
			}
			// The comma is not needed in an empty collection, or after a trailing comma.
			for _, separator := range []string{", ", ""} {
				if !yield(d.text[:offset] + separator + entry + d.text[offset:]) {
					return
				}
			}
		}
	}
}

// replaceValue proposes replacing a value that ends on the line where it starts, or a flow mapping.
func (d *document) replaceValue(root, key, old *kyaml.Node, value string) iter.Seq[string] {
	lineStart, start := d.findOffset(old.Line, 1), d.findOffset(old.Line, old.Column)
	if strings.HasSuffix(d.text[:start], ":") {
		value = " " + value
	}
	limit := len(strings.TrimRight(d.text[:d.findOffset(old.Line+1, 1)], "\r\n"))
	if old.Kind == kyaml.MappingNode {
		limit = len(d.text)
	}
	return func(yield func(string) bool) {
		for end := start; end <= limit; end++ {
			if old.Kind == kyaml.MappingNode && !strings.HasSuffix(d.text[:end], "}") {
				continue
			}
			comment := d.formatOldValue(root, key, old, strings.Count(d.text[:end], "\n")+1)
			if !yield(d.text[:lineStart] + comment + d.text[lineStart:start] + value + d.text[end:]) {
				return
			}
		}
	}
}

// removeBlock proposes turning the entries of a block mapping into comments, which leaves its key without a value.
func (d *document) removeBlock(root, key, old *kyaml.Node) iter.Seq[string] {
	return func(yield func(string) bool) {
		for last := findLastLine(old); last <= strings.Count(d.text, "\n"); last++ {
			if !yield(d.text[:d.findOffset(old.Line, 1)] + d.formatOldValue(root, key, old, last) + d.text[d.findOffset(last+1, 1):]) {
				return
			}
		}
	}
}

// formatOldValue returns the comments that preserve the lines of a replaced value, unless it is empty. If those lines contain
// a URL with a possible secret, it preserves only the value, without the secret, because the file is world-readable.
func (d *document) formatOldValue(root, key, old *kyaml.Node, lastLine int) (comments string) {
	if old.Kind == kyaml.ScalarNode && old.Value == "" {
		return ""
	}
	for line := range strings.Lines(d.text[d.findOffset(old.Line, 1):d.findOffset(lastLine+1, 1)]) {
		content := strings.TrimLeft(line, " ")
		prefix := line[:len(line)-len(content)] + "# Before perch setup: "
		if hasSecretURL(root, old.Line, lastLine) {
			return prefix + key.Value + ": " + formatValue(cmp.Or(redactSource(old.Value), sanitize.Mask)) + d.newline
		}
		comments += prefix + strings.TrimRight(content, "\r\n") + d.newline
	}
	return comments
}

// findOffset converts a position of the parser, which counts lines and characters from one, to a byte offset.
func (d *document) findOffset(line, column int) int {
	rest := d.text
	for range line - 1 {
		_, rest, _ = strings.Cut(rest, "\n")
	}
	for range column - 1 {
		_, size := utf8.DecodeRuneInString(rest)
		rest = rest[size:]
	}
	return len(d.text) - len(rest)
}

// findLastLine returns the line on which the last descendant of a node starts.
func findLastLine(node *kyaml.Node) int {
	for len(node.Content) > 0 {
		node = node.Content[len(node.Content)-1]
	}
	return node.Line
}

func concat(first, second iter.Seq[string]) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, sequence := range []iter.Seq[string]{first, second} {
			for text := range sequence {
				if !yield(text) {
					return
				}
			}
		}
	}
}

// formatBlock returns the lines of nested block mappings that lead to a value.
func formatBlock(path []string, value any, indent int) (lines []string) {
	for i, key := range path {
		lines = append(lines, strings.Repeat(" ", indent+2*i)+formatValue(key)+":")
	}
	lines[len(lines)-1] += " " + formatFlow(nil, value)
	return lines
}

// formatFlow returns nested flow mappings that lead to a value.
func formatFlow(path []string, value any) string {
	if len(path) > 0 {
		return "{" + formatValue(path[0]) + ": " + formatFlow(path[1:], value) + "}"
	}
	if item, isItem := value.(listItem); isItem {
		return "[" + formatValue(string(item)) + "]"
	}
	return formatValue(value)
}

// plainScalarPattern matches strings that need no quotes in any context, unless they are keywords such as "no".
var plainScalarPattern = regexp.MustCompile(`^[A-Za-z/][A-Za-z0-9_./-]*$`)

func formatValue(value any) string {
	if value == nil {
		return "null"
	}
	text, isString := value.(string)
	if !isString {
		return fmt.Sprint(value)
	}
	var decoded any
	if plainScalarPattern.MatchString(text) && yaml.Unmarshal([]byte(text), &decoded) == nil && decoded == value {
		return text
	}
	return strconv.Quote(text) // Every escape sequence of Go is also valid in YAML.
}

func decodeMapping(text string) (map[string]any, error) {
	var data map[string]any
	err := yaml.UnmarshalStrict([]byte(text), &data)
	if data == nil {
		data = map[string]any{}
	}
	return data, err
}

// decodesTo reports whether a text has the given data. It compares JSON, in which all numbers have one type.
func decodesTo(text string, want map[string]any) bool {
	got, err := decodeMapping(text)
	gotJSON, gotErr := json.Marshal(got)
	wantJSON, wantErr := json.Marshal(want)
	return errors.Join(err, gotErr, wantErr) == nil && bytes.Equal(gotJSON, wantJSON)
}

// setValue applies a setting to decoded data.
func setValue(data map[string]any, path []string, value any) {
	for _, key := range path[:len(path)-1] {
		child, isMapping := data[key].(map[string]any)
		if !isMapping {
			child = map[string]any{}
			data[key] = child
		}
		data = child
	}
	key := path[len(path)-1]
	item, isItem := value.(listItem)
	if !isItem {
		data[key] = value
		return
	}
	list, _ := data[key].([]any)
	if !slices.Contains(list, any(string(item))) {
		data[key] = append(list, string(item))
	}
}
