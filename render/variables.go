package render

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/nodeselect"
)

// referencePrefix starts every reference to a node variable.
const referencePrefix = "${node."

// escapeSequence stands for a literal "${".
const escapeSequence = "$${"

// tokenPattern matches an escape sequence or a reference, even a malformed one. The groups are the key and the closing
// brace.
var tokenPattern = regexp.MustCompile(`\$\$\{|\$\{node\.([A-Za-z0-9_-]*)(\}?)`)

// Reference returns the reference to the node variable with the given key, such as "${node.ip}".
func Reference(key string) string { return referencePrefix + key + "}" }

// Escape returns the string that variable substitution turns into text.
func Escape(text string) string {
	return strings.NewReplacer(escapeSequence, "$"+escapeSequence, referencePrefix, "$"+referencePrefix).Replace(text)
}

// maxInvalidReferences limits the invalid references that are reported, because each one is searched for in the source
// files.
const maxInvalidReferences = 100

// substitution replaces the references to node variables in the string values of one object.
type substitution struct {
	// vars is nil if substitution is disabled. The references are then recorded, but not replaced.
	vars nodeselect.Vars
	// remainingBytes is the size that the values of variables may still add. It is negative once the limit is exceeded.
	remainingBytes int
	// firstReferences holds the first reference of each string that has one.
	firstReferences []variableReference
	// invalidReferences holds the references that are malformed or whose variable is undefined.
	invalidReferences []variableReference
	// nearMisses holds the text that only resembles a reference.
	nearMisses []nearMiss
}

// variableReference is one occurrence of ${node.KEY} in a string value.
type variableReference struct {
	fieldPath
	// key is empty if the reference is malformed.
	key string
	// text is the whole string value, and text[start:end] is the reference.
	text       string
	start, end int
}

func (r variableReference) String() string { return r.text[r.start:r.end] }

// fieldPath is the path of a value before and after substitution. The two differ if a list item was dropped.
type fieldPath struct{ source, rendered string }

func (p fieldPath) child(key string) fieldPath {
	segment := "." + key
	if strings.ContainsAny(key, "./") {
		segment = "[" + key + "]"
	}
	return fieldPath{p.source + segment, p.rendered + segment}
}

func (p fieldPath) item(sourceIndex, renderedIndex int) fieldPath {
	return fieldPath{fmt.Sprintf("%s[%d]", p.source, sourceIndex), fmt.Sprintf("%s[%d]", p.rendered, renderedIndex)}
}

// substituteFields returns a copy of object in which the named fields are substituted. prefix is the path of object,
// including a final dot.
func (s *substitution) substituteFields(object map[string]any, prefix string, fields ...string) map[string]any {
	object = maps.Clone(object)
	for _, field := range fields {
		value := object[field]
		path := fieldPath{prefix + field, prefix + field}
		if s.vars != nil {
			s.findNearMisses(value, path)
		}
		if hasVariableSyntax(value) {
			object[field] = s.substitute(value, path)
		}
	}
	return object
}

// hasVariableSyntax reports whether any string in value contains a reference or an escape sequence.
func hasVariableSyntax(value any) bool {
	switch value := value.(type) {
	case string:
		return strings.Contains(value, referencePrefix) || strings.Contains(value, escapeSequence)
	case []any:
		return slices.ContainsFunc(value, hasVariableSyntax)
	case map[string]any:
		for _, element := range value {
			if hasVariableSyntax(element) {
				return true
			}
		}
	}
	return false
}

// substitute returns a copy of an unstructured value with all strings substituted. Keys are never substituted.
func (s *substitution) substitute(value any, path fieldPath) any {
	switch value := value.(type) {
	case string:
		return s.substituteString(value, path)
	case []any:
		list := make([]any, 0, len(value))
		for i, item := range value {
			itemPath := path.item(i, len(list))
			if s.isEmptyReference(item) {
				// The reference is recorded without a rendered path, which now belongs to the next item.
				s.substitute(item, fieldPath{source: itemPath.source})
				continue
			}
			list = append(list, s.substitute(item, itemPath))
		}
		return list
	case map[string]any:
		mapping := make(map[string]any, len(value))
		for _, key := range slices.Sorted(maps.Keys(value)) {
			mapping[key] = s.substitute(value[key], path.child(key))
		}
		return mapping
	}
	return value
}

// isEmptyReference reports whether a list item is exactly one reference to a variable whose value is empty.
func (s *substitution) isEmptyReference(item any) bool {
	text, _ := item.(string)
	key := strings.TrimSuffix(strings.TrimPrefix(text, referencePrefix), "}")
	value, isDefined := s.vars[key]
	return isDefined && value == "" && text == Reference(key)
}

// substituteString replaces the references and escape sequences in text. It scans only text, so a value that looks like
// a reference stays as it is.
func (s *substitution) substituteString(text string, path fieldPath) string {
	var out strings.Builder
	done := 0
	isFirst := true
	for {
		match := tokenPattern.FindStringSubmatchIndex(text[done:])
		if match == nil {
			break
		}
		rest := text[done:]
		ref := variableReference{fieldPath: path, text: text, start: done + match[0], end: done + match[1]}
		out.WriteString(text[done:ref.start])
		done = ref.end
		if ref.String() == escapeSequence {
			out.WriteString("${")
			continue
		}
		if isClosed := match[5] > match[4]; isClosed {
			ref.key = rest[match[2]:match[3]]
		}
		if isFirst {
			s.firstReferences = append(s.firstReferences, ref)
			isFirst = false
		}
		out.WriteString(s.resolve(ref))
	}
	if s.vars == nil || done == 0 {
		return text
	}
	return out.String() + text[done:]
}

// resolve returns the value of a reference, or the reference itself if it cannot be replaced.
func (s *substitution) resolve(ref variableReference) string {
	value, isDefined := s.vars[ref.key]
	if isDefined && ref.key != "" {
		if s.remainingBytes -= len(value); s.remainingBytes < 0 {
			return ref.String()
		}
		return value
	}
	if s.vars != nil && len(s.invalidReferences) < maxInvalidReferences {
		s.invalidReferences = append(s.invalidReferences, ref)
	}
	return ref.String()
}
