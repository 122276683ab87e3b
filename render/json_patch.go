package render

import (
	"cmp"
	"fmt"
	"regexp"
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

var containerTestPattern = regexp.MustCompile(`testing value ((/spec/containers/\d+)/name) failed`)

// explainMovedContainer explains a failed test of a container's name. Many patches have the same test, so it looks for the
// one that expects the container of a Pod whose containers a strategic merge patch lists. kubeadm gives both the same name.
func (w *walker) explainMovedContainer(err error) (location, string) {
	match := containerTestPattern.FindStringSubmatch(err.Error())
	if match == nil {
		return location{}, ""
	}
	var suspects []string
	testByName := map[string]location{}
	for _, p := range w.patches {
		for _, doc := range w.src.parseDocuments(p.content) {
			pod, _ := doc.Scalar("metadata.name")
			if first, isListed := doc.Scalar("spec.containers[0].name"); isListed && first != pod {
				suspects = append(suspects, pod)
			}
			for i := range doc.Len("") {
				op := fmt.Sprintf("[%d].", i)
				verb, _ := doc.Scalar(op + "op")
				pointer, _ := doc.Scalar(op + "path")
				if name, _ := doc.Scalar(op + "value"); verb == "test" && pointer == match[1] {
					testByName[name] = location{file: p.file, line: cmp.Or(p.line, doc.Line(op+"path"))}
				}
			}
		}
	}
	at := w.locateFailedOperation(err)
	if len(testByName) > 1 {
		at.line = 0
	}
	for _, pod := range suspects {
		at = cmp.Or(testByName[pod], at)
	}
	return at, fmt.Sprintf("kustomize: %s, because another container is at %s; kustomize puts a container that a patch adds first, "+
		"so list the component that adds it last, or correct the position in the patch", match[0], match[2])
}
