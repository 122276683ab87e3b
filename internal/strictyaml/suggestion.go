package strictyaml

import (
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// suggestField returns the known field that is most similar to the last segment of path, or an empty string if none is
// similar enough.
func suggestField(path string, root reflect.Type) string {
	dot := strings.LastIndex(path, ".")
	return FindSimilar(path[dot+1:], slices.Sorted(maps.Keys(jsonFields(typeAt(root, path[:max(dot, 0)])))))
}

// FindSimilar returns the first of the names that are most similar to a misspelled one, or an empty string if none is similar enough.
func FindSimilar(written string, names []string) string {
	best := ""
	bestDistance := 3
	for _, name := range names {
		dist := editDistance(strings.ToLower(written), strings.ToLower(name))
		if dist < bestDistance && 3*dist <= len(name)+1 {
			best, bestDistance = name, dist
		}
	}
	return best
}

// durationHint returns a reminder that a unit is required if the field at path is a duration.
func durationHint(root reflect.Type, path string) string {
	t := typeAt(root, path)
	isDuration := t != nil && (strings.HasSuffix(t.String(), ".Duration") || strings.HasSuffix(path, "duration"))
	if !isDuration {
		return ""
	}
	return "; a duration requires a unit, such as 30s or 4h"
}

var indexPattern = regexp.MustCompile(`\[\d+\]`)

// typeAt returns the type of the field at path, or nil if there is no such field.
func typeAt(t reflect.Type, path string) reflect.Type {
	for name := range strings.SplitSeq(indexPattern.ReplaceAllString(path, ""), ".") {
		if t != nil && name != "" {
			t = jsonFields(t)[name]
		}
	}
	return t
}

// jsonFields returns the types of the fields of t by JSON name.
func jsonFields(t reflect.Type) map[string]reflect.Type {
	all := map[string]reflect.Type{}
	if t == nil {
		return all
	}
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return all
	}
	for field := range t.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch {
		case name == "" && field.Anonymous:
			maps.Copy(all, jsonFields(field.Type))
		case name != "" && name != "-":
			all[name] = field.Type
		}
	}
	return all
}

// editDistance returns the Levenshtein distance between a and b.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost = 1 + min(diagonal, row[j], row[j+1])
			}
			diagonal, row[j+1] = row[j+1], cost
		}
	}
	return row[len(b)]
}
