package render

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// locate returns the source location of a field of a rendered Pod. This is the last patch that set the field or, if
// there is none, the nearest existing field in the file that defines the Pod.
func (w *walker) locate(rendered []byte, name, field, origin string) location {
	at := location{file: origin, field: field}
	if origin == "" {
		at.file = w.findResourceFile(name)
	}
	var out strictyaml.Document
	if docs := w.src.parseDocuments(rendered); len(docs) == 1 {
		out = docs[0]
	}
	if field != "" {
		for _, p := range slices.Backward(w.patches) {
			if line := p.findSettingLine(w.src.parseDocuments(p.content), name, field, out); line > 0 {
				return location{p.file, cmp.Or(p.line, line), field}
			}
		}
	}
	if docs := w.findDocuments(at.file, name); len(docs) > 0 {
		at.line = docs[0].NearestLine(translateIndices(field, out, docs[0]))
	}
	return at
}

// findResourceFile returns a resource file with an object whose name is part of the rendered name, which may have
// gained a prefix or suffix. It is the fallback when a patch has removed the origin annotation.
func (w *walker) findResourceFile(name string) string {
	for _, file := range w.resources {
		if len(w.findDocuments(file, name)) > 0 {
			return file
		}
	}
	return w.overlay
}

// findDocuments returns the documents in file that may define the object with the given rendered name.
func (w *walker) findDocuments(file, name string) (docs []strictyaml.Document) {
	all := w.src.parseDocuments(w.src.files[file])
	for _, d := range all {
		if n, ok := d.Scalar("metadata.name"); ok && strings.Contains(name, n) {
			docs = append(docs, d)
		}
	}
	if len(docs) == 0 && len(all) == 1 {
		return all
	}
	return docs
}

var indexPattern = regexp.MustCompile(`\[(\d+)\]`)

// translateIndices rewrites the list indices in a field path of src to the indices of the elements with the same names
// in dst, because patches add and reorder elements. The index of an unnamed element is unchanged.
func translateIndices(field string, src, dst strictyaml.Document) string {
	// translated is the path in dst that corresponds to field[:done].
	translated := ""
	done := 0
	for _, match := range indexPattern.FindAllStringIndex(field, -1) {
		list := translated + field[done:match[0]]
		subscript := field[match[0]:match[1]]
		if name, ok := src.Scalar(field[:match[1]] + ".name"); ok {
			if dstName, _ := dst.Scalar(list + subscript + ".name"); dstName != name {
				// A missing element yields -1, which matches nothing.
				subscript = fmt.Sprintf("[%d]", indexByName(dst, list, name))
			}
		}
		translated = list + subscript
		done = match[1]
	}
	return translated + field[done:]
}

// patchSource is the content and location of one patch in an overlay.
type patchSource struct {
	content []byte
	// hasTarget is true if the kustomization selects the target, in which case the name in the patch is ignored.
	hasTarget bool
	// file is the file that contains the patch.
	file string
	// line is the position of an inline patch in its kustomization.
	line int
}

// findSettingLine returns the line on which the patch, parsed as docs, sets field to its rendered value, or 0 if it
// does not. It handles both strategic merge patches and JSON patches.
func (p patchSource) findSettingLine(docs []strictyaml.Document, name, field string, rendered strictyaml.Document) int {
	for _, doc := range docs {
		if !doc.IsMapping() {
			if line := findJSONPatchLine(doc, field, rendered); line > 0 {
				return line
			}
			continue
		}
		target, hasName := doc.Scalar("metadata.name")
		patchField := translateIndices(field, rendered, doc)
		appliesToPod := p.hasTarget || !hasName || strings.Contains(name, target)
		if line := doc.Line(patchField); line > 0 && appliesToPod && isSameScalar(doc, patchField, rendered, field) {
			return line
		}
	}
	return 0
}

// findJSONPatchLine returns the line of the last operation that sets field to its rendered value, either directly or as
// part of a larger value.
func findJSONPatchLine(doc strictyaml.Document, field string, rendered strictyaml.Document) int {
	fieldSegments := splitField(field)
	isAbsent := rendered.Line(field) == 0
	for i := doc.Len("") - 1; i >= 0; i-- {
		op := fmt.Sprintf("[%d].", i)
		verb, _ := doc.Scalar(op + "op")
		pointer, _ := doc.Scalar(op + "path")
		pointerSegments := strings.Split(strings.TrimPrefix(pointer, "/"), "/")
		if verb == "test" || !isPointerPrefix(pointerSegments, fieldSegments) {
			continue
		}
		valueField := op + "value"
		hasValue := doc.Line(valueField) > 0
		targetField := joinSegments(fieldSegments[:len(pointerSegments)])
		rest := joinSegments(fieldSegments[len(pointerSegments):])
		removesField := isAbsent && rest == ""
		isCopyOrMove := verb == "copy" || verb == "move"
		switch {
		case !hasValue && (removesField || isCopyOrMove), hasValue && rest == "" && isSameScalar(doc, valueField, rendered, field):
			return doc.Line(op + "path")
		case !hasValue || rest == "" || !isSameScalar(doc, valueField+"[name]", rendered, targetField+"[name]"):
			// The operation is unrelated. Names are compared because a list element may have moved since.
		case isAbsent, doc.Line(valueField+rest) > 0 && isSameScalar(doc, valueField+rest, rendered, field):
			return doc.NearestLine(valueField + rest)
		}
	}
	return 0
}

var fieldSegmentPattern = regexp.MustCompile(`\[([^\]]*)\]|[^.\[\]]+`)

// splitField splits a field path into its names, keys and indices.
func splitField(field string) []string {
	segments := fieldSegmentPattern.FindAllString(field, -1)
	for i, s := range segments {
		segments[i] = strings.Trim(s, "[]")
	}
	return segments
}

// joinSegments joins segments into a field path in bracket notation.
func joinSegments(segments []string) string {
	if len(segments) == 0 {
		return ""
	}
	return "[" + strings.Join(segments, "][") + "]"
}

var listPositionPattern = regexp.MustCompile(`^(\d+|-)$`)

// isPointerPrefix reports whether field is at or below a JSON pointer. A final list index matches any index, because an
// inserted element may have moved since.
func isPointerPrefix(pointer, field []string) bool {
	if len(pointer) > len(field) {
		return false
	}
	for i, p := range pointer {
		isEqual := strings.NewReplacer("~1", "/", "~0", "~").Replace(p) == field[i]
		isFinalIndex := i == len(pointer)-1 && listPositionPattern.MatchString(p) && listPositionPattern.MatchString(field[i])
		if !isEqual && !isFinalIndex {
			return false
		}
	}
	return true
}

// isSameScalar reports whether two fields are equal scalars or are both non-scalar.
func isSameScalar(a strictyaml.Document, fieldA string, b strictyaml.Document, fieldB string) bool {
	va, okA := a.Scalar(fieldA)
	vb, okB := b.Scalar(fieldB)
	return okA == okB && va == vb
}
