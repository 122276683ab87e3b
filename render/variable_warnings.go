package render

import (
	"bytes"
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/kustomize/api/resource"
)

// This file warns about text that is probably meant as a reference to a node variable, but reaches the node as it is.
// Substituting or rejecting it would change the manifests of existing repositories.

// maxNearMisses limits the near misses that are reported for one object, because each is searched for in the source files.
const maxNearMisses = 10

// nearMissPattern matches escape sequences and text that resembles a reference: opening characters, a word like "node",
// a dot, a key and closing characters. The groups are the opening characters, the word and the key.
// Names such as ${NODE_IP} are ordinary environment variables, and do not match.
var nearMissPattern = regexp.MustCompile(`(?i)\$\$[{(]+|(\$\{\{?|\$\(|\$|\{\{?\$?) *\.?(n[ode]{2,4}s?|vars?)\.([a-z_][\w-]*)(?: *(?:\}\}?|\)))?`)

// nearMiss is text that resembles a reference to the variable with the given key.
type nearMiss struct {
	variableReference
	intendedKey string
}

// findNearMisses records the near misses in the strings of an unstructured value.
func (s *substitution) findNearMisses(value any, path fieldPath) {
	switch value := value.(type) {
	case string:
		if !strings.ContainsAny(value, "${") {
			return
		}
		for _, match := range nearMissPattern.FindAllStringSubmatchIndex(value, -1) {
			if key, found := s.findIntendedKey(value, match); found && len(s.nearMisses) < maxNearMisses {
				ref := variableReference{fieldPath: path, text: value, start: match[0], end: match[1]}
				s.nearMisses = append(s.nearMisses, nearMiss{ref, key})
			}
		}
	case []any:
		for i, item := range value {
			s.findNearMisses(item, path.item(i, i))
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			s.findNearMisses(value[key], path.child(key))
		}
	}
}

// findIntendedKey returns the variable that a match of nearMissPattern probably refers to.
func (s *substitution) findIntendedKey(text string, match []int) (key string, found bool) {
	isEscape := match[2] < 0
	if isEscape || strings.HasPrefix(text[match[0]:], referencePrefix) {
		return "", false
	}
	group := func(i int) string { return text[match[2*i]:match[2*i+1]] }
	opening, word, written := group(1), group(2), group(3)
	if opening == "$" && word != "node" {
		return "", false // This is a shell variable that is followed by a dot.
	}
	mayBeCode := !strings.HasPrefix(opening, "${") && opening != "$(" && strings.Contains(text, "\n")
	if mayBeCode && written == "name" {
		return "", false // Scripts and templates often have an object of their own with this field.
	}
	for _, defined := range slices.Sorted(maps.Keys(s.vars)) {
		if strings.EqualFold(defined, written) {
			return defined, true
		}
	}
	isNode := !strings.HasPrefix(strings.ToLower(word), "var")
	// No shell accepts a dot in ${NAME}. The other forms are valid in scripts and templates.
	return written, opening == "${" && isNode
}

// warnAboutNearMisses records a warning for each near miss of a substitution.
func (w *walker) warnAboutNearMisses(s *substitution, locateField func(field string) location) {
	for _, miss := range s.nearMisses {
		at := w.locateReference(miss.variableReference, locateField(miss.source))
		w.addWarningAt(at, "%s is not a reference to a node variable, and is not substituted: did you mean %s?", miss.variableReference, Reference(miss.intendedKey))
	}
}

// warnAboutEncodedReferences warns about the references in a ConfigMap's values that are not UTF-8 text. kustomize stores
// such files in binaryData, except for UTF-16 that happens to be valid UTF-8 (kyaml/yaml/datamap.go).
func (c *configObjects) warnAboutEncodedReferences(res *resource.Resource, configMap *corev1.ConfigMap) {
	if c.walker.vars == nil {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(configMap.BinaryData)) {
		c.warnAboutReference(res, "binaryData["+key+"]", configMap.BinaryData[key], "is binary data or not UTF-8: save it as UTF-8, and use data instead of binaryData in a manifest")
	}
	for _, key := range slices.Sorted(maps.Keys(configMap.Data)) {
		// A reference that is legible without removing the NUL bytes is the result of an escape sequence.
		if text := configMap.Data[key]; strings.Contains(text, "$\x00") && !strings.Contains(text, referencePrefix) {
			c.warnAboutReference(res, "data["+key+"]", []byte(text), "is encoded in UTF-16: save it as UTF-8")
		}
	}
}

// warnAboutSecretReferences warns about the references in the readable values of a Secret.
func (c *configObjects) warnAboutSecretReferences(res *resource.Resource, data map[string][]byte) {
	for _, key := range slices.Sorted(maps.Keys(data)) {
		c.warnAboutReference(res, "data["+key+"]", data[key], "belongs to a Secret: move the text that differs between nodes to a ConfigMap")
	}
}

// referencePattern matches a well-formed reference. The group is the key.
var referencePattern = regexp.MustCompile(`\$\{node\.([\w-]+)\}`)

// warnAboutReference warns about the first reference in a value that is not substituted.
func (c *configObjects) warnAboutReference(res *resource.Resource, field string, value []byte, reason string) {
	// Without its NUL bytes, the ASCII part of UTF-16 can be searched like UTF-8.
	value = bytes.ReplaceAll(value, []byte{0}, nil)
	for _, match := range referencePattern.FindAllSubmatchIndex(value, maxInvalidReferences) {
		key := string(value[match[2]:match[3]])
		// The message must not quote anything from a Secret but the name of a variable.
		if _, isDefined := c.walker.vars[key]; !isDefined && res.GetKind() == "Secret" {
			continue
		}
		at := c.locateContent(res, field)
		if isWholeFile := at.line == 0; isWholeFile {
			at.line = 1 + bytes.Count(value[:match[0]], []byte("\n"))
		}
		at.field = field
		c.walker.addWarningAt(at, "%s is not substituted, because this content %s", Reference(key), reason)
		return
	}
}
