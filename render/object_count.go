package render

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// kustomize's time grows with the square of the number of objects, so it would time out on an overlay that is far above
// the limit. This file counts the objects beforehand. The limit applies to the result, however, and an overlay may drop some.

// objectCount is what the files of an overlay reveal about the number of objects that it renders.
type objectCount struct {
	// included counts the objects that the overlay reads or generates. It is zero if they are obviously within the limit.
	included int
	// droppable is how many of them the overlay may drop at most.
	droppable int
	// largestFile is the resource with the most objects. It is empty if only generators were counted.
	largestFile string
}

// countObjects counts the objects of an overlay whose walk has found no problem.
func (w *walker) countObjects() (count objectCount) {
	for _, g := range w.generators {
		if !g.modifiesExisting() {
			count.included++
		}
	}
	roughCount := count.included
	for _, file := range w.resources {
		roughCount += bytes.Count(w.memory[toMemoryPath(file)], []byte("kind"))
	}
	if roughCount <= w.src.limits.maxObjects {
		return objectCount{}
	}
	var largest int
	for _, file := range w.resources {
		content := w.memory[toMemoryPath(file)]
		docs := w.src.parseDocuments(content)
		partCount := 1 + bytes.Count(content, []byte("\n---")) // See checkFile.
		var objects int
		for _, doc := range docs[:min(len(docs), partCount)] {
			objects += countDocumentObjects(doc)
		}
		count.included += objects
		if objects > largest {
			largest, count.largestFile = objects, file
		}
	}
	count.droppable = w.countDroppable(count.included)
	return count
}

// countDocumentObjects counts the items of a list as kustomize does (api/resource/factory.go, inlineAnyEmbeddedLists).
func countDocumentObjects(doc strictyaml.Document) (count int) {
	if isObject(doc, "kind") {
		return 1
	}
	for i := range doc.Len("items") {
		if isObject(doc, fmt.Sprintf("items[%d].kind", i)) {
			count++
		}
	}
	return count
}

// isObject reports whether a field holds a kind other than that of a list.
func isObject(doc strictyaml.Document, kindField string) bool {
	kind, _ := doc.Scalar(kindField)
	return kind != "" && !strings.HasSuffix(kind, "List")
}

// countDroppable returns an upper bound for the objects that patches delete or that are marked as local.
func (w *walker) countDroppable(included int) (count int) {
	for _, content := range w.memory {
		// Patches and transformers can give this annotation to any object (api/internal/target/kusttarget.go, IgnoreLocal).
		if bytes.Contains(content, []byte("local-config")) {
			return included
		}
	}
	for _, patch := range w.patches {
		for _, doc := range w.src.parseDocuments(patch.content) {
			mayDelete := doc.Line("$patch") > 0
			switch {
			case doc.Len("items") > 0, mayDelete && patch.hasTarget:
				return included
			case mayDelete:
				count++
			}
		}
	}
	return count
}
