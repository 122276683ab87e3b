package explain

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

// maxDifferences keeps a reason readable; the diff has the rest.
const maxDifferences = 6

// differences names the fields in which two documents differ, like spec.containers[etcd].image. Items of a list that
// have names are compared by name.
func differences(a, b []byte) []string {
	var before, after any
	if yaml.Unmarshal(a, &before) != nil || yaml.Unmarshal(b, &after) != nil {
		return []string{"the content"}
	}
	fields := compare("", before, after)
	if len(fields) > maxDifferences {
		fields = append(fields[:maxDifferences], fmt.Sprintf("and %d more", len(fields)-maxDifferences))
	}
	return fields
}

func compare(path string, a, b any) []string {
	if reflect.DeepEqual(a, b) {
		return nil
	}
	before, isMap := asMap(a)
	after, isMapToo := asMap(b)
	if !isMap || !isMapToo {
		return []string{path}
	}
	all := maps.Clone(before)
	maps.Copy(all, after)
	var fields []string
	for _, key := range slices.Sorted(maps.Keys(all)) {
		fields = append(fields, compare(join(path, key), before[key], after[key])...)
	}
	if len(fields) == 0 { // lists of the same items
		return []string{path + " (order)"}
	}
	return fields
}

// asMap returns a mapping as it is, and a list of items with names of their own as a mapping by "[name]".
func asMap(v any) (map[string]any, bool) {
	switch v := v.(type) {
	case map[string]any:
		return v, true
	case []any:
		named := map[string]any{}
		for _, item := range v {
			fields, _ := item.(map[string]any)
			name, ok := fields["name"].(string)
			name = "[" + name + "]"
			if _, twice := named[name]; !ok || twice { // a container may mount a volume at several places
				return nil, false
			}
			named[name] = item
		}
		return named, true
	}
	return nil, false
}

func join(path, key string) string {
	if path == "" || strings.HasPrefix(key, "[") {
		return path + key
	}
	return path + "." + key
}
