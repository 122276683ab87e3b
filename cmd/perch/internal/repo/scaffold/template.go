package scaffold

import (
	"context"
	"io/fs"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// nameVariable is the variable that every node has.
const nameVariable = "name"

// referencePattern matches an escape or a reference to a node variable, as package render reads them.
var referencePattern = regexp.MustCompile(`\$\$\{|\$\{node\.([A-Za-z_][A-Za-z0-9_-]*)\}`)

// template is a string of the repository, split at its references. It has one more literal than keys.
type template struct {
	literals []string
	keys     []string
}

func parseTemplate(text string) template {
	var t template
	literal := ""
	end := 0
	for _, match := range referencePattern.FindAllStringSubmatchIndex(text, -1) {
		literal += text[end:match[0]]
		end = match[1]
		if isEscape := match[2] < 0; isEscape {
			literal += "${"
			continue
		}
		t.literals = append(t.literals, literal)
		t.keys = append(t.keys, text[match[2]:match[3]])
		literal = ""
	}
	t.literals = append(t.literals, literal+text[end:])
	return t
}

// expand returns the text for a node, or false if the node lacks a variable.
func (t template) expand(vars nodeselect.Vars) (string, bool) {
	text := t.literals[0]
	for i, key := range t.keys {
		value, isDefined := vars[key]
		if !isDefined {
			return "", false
		}
		text += value + t.literals[i+1]
	}
	return text, true
}

func (t template) expandsTo(vars nodeselect.Vars, text string) bool {
	expanded, ok := t.expand(vars)
	return ok && expanded == text
}

// match returns a value for each key with which the template expands to text, or false if there are none.
func (t template) match(text string) ([]string, bool) {
	quoted := lists.Map(t.literals, regexp.QuoteMeta)
	pattern, err := regexp.Compile("(?s)^" + strings.Join(quoted, "(.*?)") + "$")
	if err != nil {
		return nil, false
	}
	match := pattern.FindStringSubmatch(text)
	if match == nil {
		return nil, false
	}
	return match[1:], true
}

// trailingKey returns the key of a template whose only reference is at its end, or "".
func (t template) trailingKey() string {
	if len(t.keys) != 1 || t.literals[1] != "" {
		return ""
	}
	return t.keys[0]
}

// soleKey returns the key of a template that is exactly one reference, or "". In a list, such an item is dropped if the
// value is empty.
func (t template) soleKey() string {
	if t.literals[0] != "" {
		return ""
	}
	return t.trailingKey()
}

// addressKeyPattern matches the variables that init generates for a node's IP addresses.
var addressKeyPattern = regexp.MustCompile(`^ip\d*$`)

// distinctiveNamePattern matches a numbered or qualified host name, such as cp-1 or alpha.example.com, which text is unlikely
// to contain by chance.
var distinctiveNamePattern = regexp.MustCompile(`[a-z][a-z-]*\d+($|[.-])|[a-z]\.[a-z]`)

// guessTemplate is like insertReferences, for text that only one node is known to have. A name such as kubernetes or server
// is also part of paths that all nodes share, so it is replaced only where a node's name is expected.
func (s site) guessTemplate(text string, vars nodeselect.Vars) string {
	name := vars[nameVariable]
	if !distinctiveNamePattern.MatchString(name) && !s.expectsNodeName(text, name) {
		vars = maps.Clone(vars)
		delete(vars, nameVariable)
	}
	return insertReferences(text, vars)
}

// insertReferences returns a template for text that refers to the node's name and addresses wherever text has them as
// whole words.
func insertReferences(text string, vars nodeselect.Vars) string {
	var keys []string
	for key, value := range vars {
		if _, err := netip.ParseAddr(value); key == nameVariable || (err == nil && addressKeyPattern.MatchString(key)) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	var result strings.Builder
	start := 0
	for i := 0; i < len(text); i++ {
		at := slices.IndexFunc(keys, func(key string) bool { return isWordAt(text, i, vars[key], key == nameVariable) })
		if at < 0 || i < start {
			continue
		}
		result.WriteString(render.Escape(text[start:i]) + render.Reference(keys[at]))
		start = i + len(vars[keys[at]])
	}
	result.WriteString(render.Escape(text[start:]))
	// A reference cannot follow a dollar sign.
	if !parseTemplate(result.String()).expandsTo(vars, text) {
		return render.Escape(text)
	}
	return result.String()
}

// isWordAt reports whether text has a node's name or address at an offset, and not merely as part of a longer one.
func isWordAt(text string, offset int, word string, isName bool) bool {
	if word == "" || !strings.HasPrefix(text[offset:], word) {
		return false
	}
	wordChars := ".-"
	if isName {
		wordChars = "-"
	} else if strings.Contains(word, ":") {
		wordChars = ":"
	}
	end := offset + len(word)
	neighbors := text[max(offset-1, 0):offset] + text[end:min(end+1, len(text))]
	return !strings.ContainsFunc(neighbors, func(r rune) bool { return isAlphanumeric(r) || strings.ContainsRune(wordChars, r) })
}

func isAlphanumeric(r rune) bool {
	return (r >= '0' && r <= '9') || (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z')
}

// escapeFile returns the content with which a copied file renders unchanged in a repository.
func escapeFile(tree fs.FS, data []byte) []byte {
	// kustomize stores a file that is not UTF-8 as binary data, which has no variables.
	if fleet, err := readFleet(tree); err != nil || fleet.Nodes == nil || !utf8.Valid(data) {
		return data
	}
	return []byte(render.Escape(string(data)))
}

// countReferences returns how often the files of a repository refer to each variable, except for its README.
func countReferences(tree fs.FS) map[string]int {
	counts := map[string]int{}
	count := func(name string, data []byte) {
		if name == readmeFile || name == nodeselect.File {
			return
		}
		for _, match := range referencePattern.FindAllSubmatch(data, -1) {
			counts[string(match[1])]++
		}
	}
	visitFiles(tree, ".", count)
	for _, name := range listSharedFiles(tree) {
		if data, err := fs.ReadFile(tree, name); err == nil {
			count(name, data)
		}
	}
	return counts
}

// listSharedFiles returns the files outside a cluster's directory that its overlays use.
func listSharedFiles(tree fs.FS) []string {
	fleet, _ := readFleet(tree)                                                     //nolint:errcheck // An invalid fleet file has no overlays.
	names, _ := render.ListInputs(context.Background(), tree, fleet.OverlayPaths()) //nolint:errcheck // Rendering reports the error.
	return slices.DeleteFunc(names, fs.ValidPath)
}
