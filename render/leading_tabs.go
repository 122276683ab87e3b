package render

import (
	"bytes"
	"maps"
	"slices"
	"strings"
)

// locateLeadingTab locates the cause of a kustomize error about a tab character. kustomize reserializes objects for
// JSON patches and generators, and then fails to parse a multi-line string that starts with a tab. The line number in
// its error refers to that intermediate text.
func (w *walker) locateLeadingTab(err error) location {
	if !strings.Contains(err.Error(), "found a tab character") {
		return location{}
	}
	hasLeadingTab := func(text string) bool { return strings.HasPrefix(text, "\t") && strings.Contains(text, "\n") }
	for _, file := range slices.Sorted(maps.Keys(w.src.files)) {
		content := w.src.files[file]
		if bytes.HasPrefix(content, []byte("\t")) {
			return location{file: file, line: 1}
		}
		for _, doc := range w.src.parseDocuments(content) {
			if field, line, found := doc.Find(hasLeadingTab); found {
				return location{file, line, field}
			}
		}
	}
	return location{}
}
