package main

import (
	"reflect"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/nodeselect"
)

// Nobody finds what the pages do not name.
func TestEveryFieldAndFlagHasItsPlaceInTheDocuments(t *testing.T) {
	for page, all := range map[string][]string{
		"agent-config.md": fields(reflect.TypeFor[config.AgentConfiguration](), ""),
		"fleet-file.md":   fields(reflect.TypeFor[nodeselect.Fleet](), ""),
	} {
		text := manual.Read(t, "docs/"+page)
		if len(all) < 15 {
			t.Errorf("only %d are to be in %s: %q", len(all), page, all)
		}
		for _, one := range all {
			if !strings.Contains(text, "`"+one+"`") && !strings.Contains(text, "`"+one+" ") {
				t.Errorf("docs/%s does not name %s", page, one)
			}
		}
	}
}

// fields returns the paths of all fields of a file, such as windows[].schedule.
func fields(typ reflect.Type, path string) (all []string) {
	for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice {
		if typ.Kind() == reflect.Slice {
			path += "[]"
		}
		typ = typ.Elem()
	}
	if typ.Kind() != reflect.Struct || !strings.HasPrefix(typ.PkgPath(), "github.com/perch-gitops/") {
		return []string{strings.TrimSuffix(path, "[]")}
	}
	if path == "source.mirrors[].auth" { // as source.auth
		return []string{path}
	}
	for i := range typ.NumField() {
		field := typ.Field(i)
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch {
		case name == "-":
		case field.Anonymous:
			all = append(all, fields(field.Type, path)...)
		default:
			all = append(all, fields(field.Type, strings.TrimPrefix(path+"."+name, "."))...)
		}
	}
	return all
}
