package explain

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// maxDifferences limits how many fields or files a reason lists. The diff shows all of them.
const maxDifferences = 6

// findChangedFields returns the paths of the fields that differ between two YAML documents, such as
// spec.containers[etcd].image. List items that have a name are matched by name.
func findChangedFields(a, b []byte) []string {
	return abbreviateFields(compareDocuments(a, b))
}

func compareDocuments(a, b []byte) []string {
	var before, after any
	if strictyaml.UnmarshalLenient(a, &before) != nil || strictyaml.UnmarshalLenient(b, &after) != nil {
		return []string{"file content"}
	}
	return compareValues("", before, after)
}

func abbreviateFields(fields []string) []string {
	return lists.Abbreviate(fields, maxDifferences, "and %d more")
}

// compareValues returns the paths at or below path at which a and b differ.
func compareValues(path string, a, b any) []string {
	if reflect.DeepEqual(a, b) {
		return nil
	}
	before, beforeIsMap := toMap(a)
	after, afterIsMap := toMap(b)
	if !beforeIsMap || !afterIsMap {
		return []string{path}
	}
	union := maps.Clone(before)
	maps.Copy(union, after)
	var fields []string
	for _, key := range slices.Sorted(maps.Keys(union)) {
		fields = append(fields, compareValues(joinPath(path, key), before[key], after[key])...)
	}
	if len(fields) == 0 {
		// The values are lists that contain the same items in a different order.
		return []string{path + " (order)"}
	}
	return fields
}

// toMap returns a map unchanged, and converts a list of uniquely named items to a map with keys of the form "[name]".
// It returns false for any other value.
func toMap(v any) (map[string]any, bool) {
	switch v := v.(type) {
	case map[string]any:
		return v, true
	case []any:
		items := map[string]any{}
		for _, item := range v {
			fields, _ := item.(map[string]any)
			name, hasName := fields["name"].(string)
			key := "[" + name + "]"
			// Names are not always unique: a container can mount the same volume at several paths.
			if _, isDuplicate := items[key]; !hasName || isDuplicate {
				return nil, false
			}
			items[key] = item
		}
		return items, true
	}
	return nil, false
}

func joinPath(path, key string) string {
	if path == "" || strings.HasPrefix(key, "[") {
		return path + key
	}
	return path + "." + key
}
