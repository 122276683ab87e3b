package render

import (
	"fmt"
	"slices"
)

// problemAt records a problem at a place.
func (w *walker) problemAt(at from, format string, args ...any) {
	w.problem(at.file, at.line, at.field, format, args...)
}

// warnAt records a likely mistake that does not keep the overlay from rendering.
func (w *walker) warnAt(at from, format string, args ...any) {
	warning := Problem{Overlay: w.overlay, File: at.file, Line: at.line, Field: at.field, Message: fmt.Sprintf(format, args...)}
	// Clipping makes append copy: the nodes of a Batch share the warnings from before the build.
	w.warnings = append(slices.Clip(w.warnings), warning)
}

// Warnings returns the likely mistakes that did not keep the manifests from rendering. Manifests that were read from disk have none.
func (ms Manifests) Warnings() []Problem {
	var all Problems
	for _, m := range ms {
		all = append(all, m.warnings...)
	}
	return all.sorted()
}
