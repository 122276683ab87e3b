package render

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	yaml "sigs.k8s.io/yaml/goyaml.v3"
)

// This file finds the file that caused an error of kustomize.

// failedResourcePattern matches the innermost error about an entry of resources, and omits the error from the subsequent
// attempt to read that entry as a directory (api/internal/target/kusttarget.go, accumulateResources).
var failedResourcePattern = regexp.MustCompile(`^.*(?:accumulating resources from|cannot add path annotation for) '([^']*)': (.*?)(?:': must build at directory.*)?$`)

// explainFailedResource names the resource file that kustomize failed to load.
func (w *walker) explainFailedResource(err error) (at location, message string) {
	match := failedResourcePattern.FindStringSubmatch(err.Error())
	if match == nil {
		return location{}, ""
	}
	file := path.Join(w.findFailedDirectory(err.Error()), match[1])
	if !slices.Contains(w.resources, file) {
		return location{}, ""
	}
	return location{file: file}, "kustomize: " + match[2]
}

// findFailedDirectory returns the directory of the kustomization that kustomize was building when it failed.
func (w *walker) findFailedDirectory(errText string) string {
	dir := w.overlay
	for _, match := range includedDirectoryPattern.FindAllStringSubmatch(errText, -1) {
		dir = match[1]
	}
	return dir
}

// explainNonStringKey finds a key such as 9000 that kustomize has added to an object, and then failed to convert to JSON
// for a patch.
func (w *walker) explainNonStringKey(err error) (at location, message string) {
	if !strings.Contains(err.Error(), "unsupported type: map[interface {}]") {
		return location{}, ""
	}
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
				if i := slices.IndexFunc(keys, needsQuotes); i >= 0 {
					return location{file, doc.NearestLine(field + "[" + keys[i] + "]"), field}, fmt.Sprintf(format, keys[i])
				}
			}
		}
	}
	for _, g := range w.generators {
		for _, key := range slices.Sorted(maps.Keys(g.keys)) {
			// An apparent key in the env file of a Secret may be a line of a value.
			isPrintable := g.kind != "Secret" || !g.keys[key].inEnvFile
			if needsQuotes(key) && isPrintable {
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
