package render

import (
	"path"
	"regexp"
	"slices"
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
