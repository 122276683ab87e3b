package render

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// locate finds where a field of a rendered Pod was written: in the last patch that made it what
// it is, else in the file that the Pod came from, at the closest thing that is there.
// rendered is the Pod as it came out.
func (w *walker) locate(rendered []byte, name, field, origin string) from {
	at := from{file: origin, field: field}
	if origin == "" {
		at.file = w.anyFileOf(name)
	}
	var out strictyaml.Document
	if docs := w.src.documents(rendered); len(docs) == 1 {
		out = docs[0]
	}
	if field != "" {
		for _, p := range slices.Backward(w.patches) {
			if line := p.sets(w.src.documents(p.content), name, field, out); line > 0 {
				return from{p.file, cmp.Or(p.line, line), field}
			}
		}
	}
	if docs := w.documentsOf(at.file, name); len(docs) > 0 {
		at.line = docs[0].Near(translate(field, out, docs[0]))
	}
	return at
}

// anyFileOf returns a resource file that has an object whose name is a part of a rendered
// one's: a prefix or suffix may have been added. It is asked where a patch removed the origin.
func (w *walker) anyFileOf(name string) string {
	for _, file := range w.resources {
		if len(w.documentsOf(file, name)) > 0 {
			return file
		}
	}
	return w.overlay
}

// documentsOf returns the documents of a file that an object of that name can have come from.
func (w *walker) documentsOf(file, name string) (docs []strictyaml.Document) {
	all := w.src.documents(w.src.files[file])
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

var index = regexp.MustCompile(`\[(\d+)\]`)

// translate rewrites the indices of a field of one document to those that the elements
// of the same name have in another: patches add and reorder elements. An index without a name stays.
func translate(field string, from, to strictyaml.Document) string {
	there, done := "", 0 // the field in the other document, as far as this one is done
	for _, at := range index.FindAllStringIndex(field, -1) {
		list, i := there+field[done:at[0]], field[at[0]:at[1]]
		if name, ok := from.Scalar(field[:at[1]] + ".name"); ok {
			if same, _ := to.Scalar(list + i + ".name"); same != name {
				i = fmt.Sprintf("[%d]", indexOf(to, list, name)) // no document has an element -1
			}
		}
		there, done = list+i, at[1]
	}
	return there + field[done:]
}

// patchText is one patch of an overlay.
type patchText struct {
	content  []byte
	targeted bool   // the kustomization says what it is for, whatever name it has
	file     string // where it is written
	line     int    // for one inside a kustomization: where that is
}

// sets returns the line on which a patch, which has these documents, made a field what it is, 0 if it did not: a
// strategic merge patch as a field, a JSON patch as a path.
func (p patchText) sets(docs []strictyaml.Document, name, field string, out strictyaml.Document) int {
	for _, doc := range docs {
		if !doc.IsMapping() {
			if line := inJSONPatch(doc, field, out); line > 0 {
				return line
			}
			continue
		}
		target, named := doc.Scalar("metadata.name")
		here := translate(field, out, doc)
		if line := doc.Line(here); line > 0 && (p.targeted || !named || strings.Contains(name, target)) && sameScalar(doc, here, out, field) {
			return line
		}
	}
	return 0
}

// inJSONPatch finds the last operation that made a field what it is, also inside of what it has put there.
func inJSONPatch(doc strictyaml.Document, field string, out strictyaml.Document) int {
	want := steps(field)
	gone := out.Line(field) == 0
	for i := doc.Len("") - 1; i >= 0; i-- {
		op := fmt.Sprintf("[%d].", i)
		verb, _ := doc.Scalar(op + "op")
		pointer, _ := doc.Scalar(op + "path")
		at := strings.Split(strings.TrimPrefix(pointer, "/"), "/")
		if verb == "test" || !covers(at, want) {
			continue
		}
		put, rest := doc.Line(op+"value") > 0, below(want[len(at):])
		switch there, made := below(want[:len(at)]), op+"value"; {
		case !put && (gone && rest == "" || verb == "copy" || verb == "move"), put && rest == "" && sameScalar(doc, made, out, field):
			return doc.Line(op + "path")
		case !put || rest == "" || !sameScalar(doc, made+"[name]", out, there+"[name]"): // an element of a list may have moved since
		case gone, doc.Line(made+rest) > 0 && sameScalar(doc, made+rest, out, field):
			return doc.Near(made + rest)
		}
	}
	return 0
}

var fieldStep = regexp.MustCompile(`\[([^\]]*)\]|[^.\[\]]+`)

// steps takes a field apart: its names, keys and indices.
func steps(field string) []string {
	all := fieldStep.FindAllString(field, -1)
	for i, s := range all {
		all[i] = strings.Trim(s, "[]")
	}
	return all
}

// below puts steps together again.
func below(steps []string) string {
	if len(steps) == 0 {
		return ""
	}
	return "[" + strings.Join(steps, "][") + "]"
}

var place = regexp.MustCompile(`^(\d+|-)$`)

// covers says whether a field lies at a JSON pointer or in what is there. What was put into a list may be at another place of it now.
func covers(pointer, field []string) bool {
	if len(pointer) > len(field) {
		return false
	}
	for i, p := range pointer {
		if strings.NewReplacer("~1", "/", "~0", "~").Replace(p) != field[i] && !(i == len(pointer)-1 && place.MatchString(p) && place.MatchString(field[i])) {
			return false
		}
	}
	return true
}

// sameScalar says whether two fields have one value, as far as they are scalars.
func sameScalar(a strictyaml.Document, fieldA string, b strictyaml.Document, fieldB string) bool {
	va, okA := a.Scalar(fieldA)
	vb, okB := b.Scalar(fieldB)
	return okA == okB && va == vb
}
