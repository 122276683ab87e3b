package sops

import (
	"fmt"
	"strings"
	"unicode"
)

// readINI parses the INI that sops writes with gopkg.in/ini.v1. Values before the first section belong to the section
// DEFAULT. In the resulting tree, a comment above a key follows that key, and a comment above a section is the
// section's first entry.
//
// The library cannot replace this function. It reports no line numbers, and it reads some manual edits differently, such
// as single quotes or a comment after a section's name. That would change the digests of such files, and restart Pods.
func readINI(text []byte) ([]*node, error) {
	r := iniReader{rest: string(text)}
	section := &node{}
	var pendingComments strings.Builder
	root := &node{entries: []entry{{key: "DEFAULT", value: section}}}
	for r.rest != "" {
		line := strings.TrimLeftFunc(r.nextLine(), unicode.IsSpace)
		if line == "" {
			continue
		}
		switch line[0] {
		case '#', ';':
			pendingComments.WriteString(line)
			continue
		case '[':
			name, _, isClosed := strings.CutLast(line[1:], "]")
			if !isClosed {
				return nil, r.syntaxError()
			}
			section = &node{}
			root.entries = append(root.entries, entry{key: name, value: section, line: r.lineNumber})
		default:
			keyLine := r.lineNumber
			key, value, err := r.readKeyValue(line)
			if err != nil {
				return nil, err
			}
			section.entries = append(section.entries, entry{key: key, value: value, line: keyLine})
		}
		if text := strings.TrimSpace(pendingComments.String()); text != "" {
			section.entries = append(section.entries, entry{value: comment{text: strings.TrimLeft(text, text[:1]+" ")}})
			pendingComments.Reset()
		}
	}
	for i, e := range root.entries {
		if e.key == "sops" {
			root.entries[i].value = unflatten(e.value.(*node))
		}
	}
	return []*node{root}, nil
}

// iniReader reads INI text line by line and tracks the line number.
type iniReader struct {
	rest       string
	lineNumber int
}

// nextLine returns the next line, including its line ending.
func (r *iniReader) nextLine() string {
	r.lineNumber++
	end := strings.IndexByte(r.rest, '\n') + 1
	if end == 0 {
		end = len(r.rest)
	}
	line := r.rest[:end]
	r.rest = r.rest[end:]
	return line
}

func (r *iniReader) syntaxError() error {
	return fmt.Errorf("is not valid INI at line %d", r.lineNumber)
}

// readKeyValue reads a key and its value. Both may be quoted, and a quoted value may span several lines.
func (r *iniReader) readKeyValue(line string) (key, value string, err error) {
	if quote := leadingINIQuote(line); quote != "" {
		key, line, _ = strings.Cut(line[len(quote):], quote)
	}
	before, value, found := strings.Cut(line, "=")
	if !found {
		return "", "", r.syntaxError()
	}
	if key == "" {
		key = strings.TrimSpace(before)
	}
	value = strings.TrimLeftFunc(value, unicode.IsSpace)
	quote := leadingINIQuote(value)
	if quote == "" {
		value = strings.TrimSpace(value)
		isDoubleQuoted := len(value) > 1 && value[0] == '"' && strings.IndexByte(value[1:], '"') == len(value)-2
		if isDoubleQuoted {
			value = value[1 : len(value)-1]
		}
		return key, value, nil
	}
	var text strings.Builder
	for line = value[len(quote):]; ; line = r.nextLine() {
		part, _, isClosed := strings.CutLast(line, quote)
		text.WriteString(part)
		if isClosed {
			return key, text.String(), nil
		}
		if r.rest == "" {
			return "", "", r.syntaxError()
		}
	}
}

// leadingINIQuote returns the opening quote of text, or an empty string if it has none.
func leadingINIQuote(text string) string {
	for _, quote := range []string{`"""`, "`"} {
		if strings.HasPrefix(text, quote) {
			return quote
		}
	}
	return ""
}
