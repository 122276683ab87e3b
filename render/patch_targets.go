package render

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// This file explains patches whose target does not exist. kustomize's own error is hard to understand or absent.

// explainUnmatchedPatch locates the strategic merge patch whose target does not exist, and lists the objects that do.
func (w *walker) explainUnmatchedPatch(err error) (at location, message string) {
	_, id, found := strings.Cut(err.Error(), "no matches for Id ")
	if !found {
		return at, ""
	}
	for _, p := range w.patches {
		for _, doc := range w.src.parseDocuments(p.content) {
			name, _ := doc.Scalar("metadata.name")
			if name == "" || !strings.Contains(id, "/"+name+".") {
				continue
			}
			at = location{p.file, cmp.Or(p.line, doc.Line("metadata.name")), "metadata.name"}
			return at, fmt.Sprintf("patch target %s not found; available: %s", describeObject(doc), strings.Join(w.describeResources(), ", "))
		}
	}
	return at, ""
}

// describeResources describes each object in the overlay's resource files.
func (w *walker) describeResources() (names []string) {
	for _, file := range w.resources {
		for _, doc := range w.src.parseDocuments(w.src.files[file]) {
			names = append(names, describeObject(doc))
		}
	}
	return names
}

// describeObject returns the kind and name of an object, such as "Pod kube-system/etcd".
func describeObject(doc strictyaml.Document) string {
	kind, _ := doc.Scalar("kind")
	name, _ := doc.Scalar("metadata.name")
	if namespace, ok := doc.Scalar("metadata.namespace"); ok {
		return kind + " " + namespace + "/" + name
	}
	return kind + " " + name + " (no namespace)"
}

var containerImagePattern = regexp.MustCompile(`^(spec\.(?:initContainers|containers))(\[\d+\])\.image$`)

// explainAddedContainer locates the strategic merge patch that added a container without an image, and suggests the
// intended container. kustomize adds a container if its name matches no existing one. file is the file that defines the
// Pod.
func (w *walker) explainAddedContainer(rendered []byte, pod, field, file string) (at location, message string) {
	m := containerImagePattern.FindStringSubmatch(field)
	docs := w.src.parseDocuments(rendered)
	if m == nil || len(docs) != 1 {
		return at, ""
	}
	name, _ := docs[0].Scalar(m[1] + m[2] + ".name")
	for _, doc := range w.findDocuments(file, pod) {
		if indexByName(doc, m[1], name) >= 0 {
			return at, ""
		}
	}
	for _, p := range w.patches {
		for _, doc := range w.src.parseDocuments(p.content) {
			i := indexByName(doc, m[1], name)
			target, hasName := doc.Scalar("metadata.name")
			isForOtherPod := hasName && !p.hasTarget && !strings.Contains(pod, target)
			if i < 0 || isForOtherPod {
				continue
			}
			line := doc.Line(fmt.Sprintf("%s[%d].name", m[1], i))
			return location{p.file, cmp.Or(p.line, line), field}, fmt.Sprintf(": the Pod has no container %q, so this patch adds one%s", name, suggestContainers(docs[0], m[1], name))
		}
	}
	return at, ""
}

// indexByName returns the index of the list element with the given name, or -1 if there is none.
func indexByName(doc strictyaml.Document, list, name string) int {
	for i := range doc.Len(list) {
		if elementName, ok := doc.Scalar(fmt.Sprintf("%s[%d].name", list, i)); ok && elementName == name {
			return i
		}
	}
	return -1
}

// suggestContainers suggests all other containers in the list, because a Pod has only a few.
func suggestContainers(doc strictyaml.Document, list, name string) string {
	var others []string
	for i := range doc.Len(list) {
		if other, _ := doc.Scalar(fmt.Sprintf("%s[%d].name", list, i)); other != name {
			others = append(others, other)
		}
	}
	if len(others) == 0 {
		return ""
	}
	return "; did you mean " + strings.Join(others, " or ") + "?"
}
