package render

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/api/resource"
	yaml "sigs.k8s.io/yaml/goyaml.v3"
)

// kustomize adds the keys of labels and generators without quotes, and converts an object to JSON to apply a JSON patch
// (kyaml/yaml/rnode.go, MarshalJSON). That fails for keys of some types, and writes
// integers and dates in their usual form, which renames a key such as 007.

// explainNonStringKey finds the key that kustomize has failed to convert.
func (w *walker) explainNonStringKey(err error) (at location, message string) {
	if !strings.Contains(err.Error(), "object member name must be a string") {
		return location{}, ""
	}
	return w.findAddedKey(needsQuotes, needsQuotes)
}

// findRenamedKey finds a key that the conversion has renamed. A label may be on many objects, of which a patch converts
// only some, while a generator's key is in one object.
func (w *walker) findRenamedKey(objects resmap.ResMap) (at location, message string) {
	if len(w.patches) == 0 {
		return location{}, ""
	}
	isRenamedLabel := func(key string) bool {
		return slices.ContainsFunc(objects.Resources(), func(r *resource.Resource) bool {
			return needsQuotes(key) && isRenamedIn(key, r.GetLabels(), r.GetAnnotations())
		})
	}
	isRenamedData := func(key string) bool {
		if !needsQuotes(key) {
			return false
		}
		var data []map[string]string
		for _, r := range objects.Resources() {
			data = append(data, r.GetDataMap(), r.GetBinaryDataMap())
		}
		return isRenamedIn(key, data...)
	}
	return w.findAddedKey(isRenamedLabel, isRenamedData)
}

// isRenamedIn reports whether the maps have a key only in the form to which it is converted.
func isRenamedIn(key string, all ...map[string]string) bool {
	var value any
	_ = yaml.Unmarshal([]byte(key), &value) // The key is a scalar.
	if date, isDate := value.(time.Time); isDate {
		value = date.Format(time.RFC3339Nano)
	}
	var keys []string
	for _, m := range all {
		keys = slices.AppendSeq(keys, maps.Keys(m))
	}
	return slices.Contains(keys, fmt.Sprint(value)) && !slices.Contains(keys, key)
}

// findAddedKey returns the location of the first matching key of a label, an annotation or a generator, with the problem.
func (w *walker) findAddedKey(matchesLabel, matchesData func(key string) bool) (at location, message string) {
	const format = "kustomize cannot apply a JSON patch to an object with the key %q, which it reads as a number, date, boolean or null: " +
		"rename the key, or exclude the object from the patch's target"
	for _, file := range slices.Sorted(maps.Keys(w.savedKustomizations)) {
		for _, doc := range w.src.parseDocuments(w.src.files[file]) {
			fields := []string{"commonLabels", "commonAnnotations"}
			for i := range doc.Len("labels") {
				fields = append(fields, fmt.Sprintf("labels[%d].pairs", i))
			}
			for _, field := range fields {
				keys := doc.Keys(field)
				if i := slices.IndexFunc(keys, matchesLabel); i >= 0 {
					return location{file, doc.NearestLine(field + "[" + keys[i] + "]"), field}, fmt.Sprintf(format, keys[i])
				}
			}
		}
	}
	for _, g := range w.generators {
		for _, key := range slices.Sorted(maps.Keys(g.keys)) {
			// An apparent key in the env file of a Secret may be a line of a value.
			isPrintable := g.kind != "Secret" || !g.keys[key].inEnvFile
			if isPrintable && matchesData(key) {
				return g.keys[key].location, fmt.Sprintf(format, key)
			}
		}
	}
	return location{}, ""
}

// needsQuotes reports whether kustomize reads text as something other than a string unless it is quoted.
func needsQuotes(text string) bool {
	return (&yaml.Node{Kind: yaml.ScalarNode, Value: text}).ShortTag() != "!!str"
}
