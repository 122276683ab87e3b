package render

import (
	"fmt"
	"slices"
)

// addProblemAt records a problem at a location.
func (w *walker) addProblemAt(at location, format string, args ...any) {
	w.addProblem(at.file, at.line, at.field, format, args...)
}

// addWarningAt records a likely mistake that does not prevent the overlay from rendering.
func (w *walker) addWarningAt(at location, format string, args ...any) {
	warning := Problem{Overlay: w.overlay, File: at.file, Line: at.line, Field: at.field, Message: fmt.Sprintf(format, args...)}
	// Clip forces append to copy, because the nodes of a Batch share the warnings recorded before the build.
	w.warnings = append(slices.Clip(w.warnings), warning)
}

// Warnings returns the likely mistakes that did not prevent rendering. Manifests that were read from disk have none.
func (ms Manifests) Warnings() []Problem {
	var all Problems
	for _, m := range ms {
		all = append(all, m.warnings...)
	}
	return all.sorted()
}
