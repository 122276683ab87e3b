package podcheck

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// checkNullMapValues returns a problem for each null value in a map, such as labels, annotations or resources.
// Elsewhere null means unset and is omitted from the written manifest, but the kubelet reads a null map value as an
// empty string or zero.
func checkNullMapValues(text []byte) (problems strictyaml.Problems) {
	if !bytes.Contains(text, []byte("null")) {
		return nil
	}
	var doc any
	if err := json.Unmarshal(text, &doc); err != nil {
		return nil //nolint:nilerr // decode reports invalid JSON.
	}
	return findNullMapValues(doc, reflect.TypeFor[corev1.Pod](), "")
}

// findNullMapValues searches value, which decodes into type t, for null map values.
func findNullMapValues(value any, t reflect.Type, field string) (problems strictyaml.Problems) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	list, _ := value.([]any)
	mapping, _ := value.(map[string]any)
	switch t.Kind() {
	case reflect.Slice:
		for i, e := range list {
			problems = append(problems, findNullMapValues(e, t.Elem(), fmt.Sprintf("%s[%d]", field, i))...)
		}
	case reflect.Struct:
		for _, f := range reflect.VisibleFields(t) {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if inner, ok := mapping[name]; ok && name != "" {
				problems = append(problems, findNullMapValues(inner, f.Type, strings.TrimPrefix(field+"."+name, "."))...)
			}
		}
	case reflect.Map:
		for _, key := range slices.Sorted(maps.Keys(mapping)) {
			if mapping[key] == nil {
				problems = append(problems, strictyaml.Problem{Field: field + "[" + key + "]",
					Message: "must not be null: the kubelet treats null as empty or zero; remove the key or set a value"})
			}
		}
	}
	return problems
}
