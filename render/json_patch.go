package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// locateFailedOperation locates the JSON patch operation that kustomize failed to apply. kustomize's error includes
// only the operation and its path, so the location is empty if several files match.
func (w *walker) locateFailedOperation(err error) (at location) {
	words := strings.FieldsFunc(err.Error(), func(r rune) bool { return r == ' ' || r == '\'' })
	for i, word := range words {
		words[i] = strings.TrimSuffix(word, ":")
	}
	for _, p := range w.patches {
		for _, doc := range w.src.parseDocuments(p.content) {
			for i := range doc.Len("") {
				op := fmt.Sprintf("[%d].", i)
				verb, _ := doc.Scalar(op + "op")
				pointer, _ := doc.Scalar(op + "path")
				if verb == "test" {
					verb = "testing"
				}
				if !slices.Contains(words, verb) || !slices.Contains(words, pointer) {
					continue
				}
				if at.file != "" && at.file != p.file {
					return location{}
				}
				at = location{file: p.file, line: cmp.Or(p.line, doc.Line(op+"path"))}
			}
		}
	}
	return at
}
