package render

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render/podcheck"
)

// warnAboutOverriddenFlags warns about the flags that a kustomize component repeats with another value, because an edit of
// the earlier value has no effect. A patch in an overlay is not reported, because overriding its base is its purpose.
// locateWord returns the source location of a field that holds a word of a command line.
func (w *walker) warnAboutOverriddenFlags(pod *corev1.Pod, podName string, locateWord func(field, word string) location) {
	if len(w.components) == 0 {
		return
	}
	for _, override := range podcheck.FindOverriddenFlags(pod) {
		// The graceful component overrides the state with which each etcd member was created, and that is its purpose.
		if override.Name == "initial-cluster-state" && override.Last.Value == "existing" {
			continue
		}
		earlier := locateWord(override.Earlier.Field, override.Earlier.Word)
		last := locateWord(override.Last.Field, override.Last.Word)
		if earlier.file == last.file || !w.isInComponent(last.file) {
			continue
		}
		w.addWarningAt(earlier, "Pod %s: --%s=%s is followed by --%[2]s=%[4]s, which a component appends (%s line %d): "+
			"unless this flag may be repeated, only the last value counts, so set it in only one of the two places",
			podName, override.Name, override.Earlier.Value, override.Last.Value, last.file, last.line)
	}
}

// isInComponent reports whether a file is in the directory of a component, which holds all of its patches.
func (w *walker) isInComponent(file string) bool {
	return slices.ContainsFunc(w.components, func(dir string) bool { return strings.HasPrefix(file, dir+"/") })
}

// locateText returns the line that contains text in the file of likely, which can be off because patches shift list items.
func (w *walker) locateText(text string, likely location) location {
	if line := findLine(w.src.files[likely.file], text, likely.line); line > 0 {
		likely.line = line
	}
	return likely
}
