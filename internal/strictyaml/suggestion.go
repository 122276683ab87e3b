package strictyaml

import (
	"maps"
	"reflect"
	"regexp"
	"strings"
)

// nearest returns the field that was probably meant; empty if there is none.
func nearest(path string, in reflect.Type) string {
	at := strings.LastIndex(path, ".")
	written, best, least := path[at+1:], "", 3
	for name := range fields(typeAt(in, path[:max(at, 0)])) {
		far := distance(strings.ToLower(written), strings.ToLower(name))
		if far < least && 3*far <= len(name)+1 || far == least && best != "" && name < best {
			best, least = name, far
		}
	}
	return best
}

// unit says that a duration lacks its unit.
func unit(in reflect.Type, path string) string {
	of := typeAt(in, path)
	if of == nil || !strings.HasSuffix(of.String(), ".Duration") && !strings.HasSuffix(path, "duration") {
		return ""
	}
	return "; a duration has a unit, like 30s or 4h"
}

var index = regexp.MustCompile(`\[\d+\]`)

// typeAt is the type of a field; nil if there is no such.
func typeAt(in reflect.Type, path string) reflect.Type {
	for name := range strings.SplitSeq(index.ReplaceAllString(path, ""), ".") {
		if in != nil && name != "" {
			in = fields(in)[name]
		}
	}
	return in
}

// fields are those that a type has as JSON, with their own types.
func fields(of reflect.Type) map[string]reflect.Type {
	all := map[string]reflect.Type{}
	if of == nil {
		return all
	}
	for of.Kind() == reflect.Pointer || of.Kind() == reflect.Slice {
		of = of.Elem()
	}
	if of.Kind() != reflect.Struct {
		return all
	}
	for field := range of.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch {
		case name == "" && field.Anonymous:
			maps.Copy(all, fields(field.Type))
		case name != "" && name != "-":
			all[name] = field.Type
		}
	}
	return all
}

// distance is how many letters have to be changed, added or left out to make one word of another (Levenshtein).
func distance(a, b string) int {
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
