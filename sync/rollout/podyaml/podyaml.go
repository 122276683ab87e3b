// Package podyaml edits a Pod as a generic document, which keeps the fields that this version of Kubernetes does not know.
package podyaml

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/json"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// Decode returns the document of a manifest.
func Decode(m render.Manifest) (map[string]any, error) {
	var document map[string]any
	text, err := yaml.YAMLToJSON(m.Content())
	if err == nil {
		err = json.Unmarshal(text, &document)
	}
	if err != nil {
		return nil, fmt.Errorf("decode Pod %s: %w", m, err)
	}
	return document, nil
}

// SpecList returns a list field of a Pod's spec without copying it.
func SpecList(pod map[string]any, field string) []any {
	value, _, _ := unstructured.NestedFieldNoCopy(pod, "spec", field)
	list, _ := value.([]any)
	return list
}

// FindContainer returns the container with a name, or nil.
func FindContainer(pod map[string]any, name string) map[string]any {
	return FindNamed(slices.Concat(SpecList(pod, "containers"), SpecList(pod, "initContainers")), name)
}

// FindNamed returns the element of a list that has a name, or nil.
func FindNamed(list []any, name string) map[string]any {
	for _, element := range list {
		if object, isObject := element.(map[string]any); isObject && ElementName(object) == name {
			return object
		}
	}
	return nil
}

// ElementName returns the name of an element of a list, or an empty string.
func ElementName(element any) string {
	object, _ := element.(map[string]any)
	name, _ := object["name"].(string)
	return name
}

// SetVolumes sets the volumes of a Pod, and the annotation that names the directories of its ConfigMaps and Secrets.
func SetVolumes(pod map[string]any, volumes []any) error {
	unstructured.RemoveNestedField(pod, "metadata", "annotations", configmap.Annotation)
	unstructured.RemoveNestedField(pod, "spec", "volumes")
	if len(volumes) == 0 {
		return nil
	}
	if err := unstructured.SetNestedSlice(pod, volumes, "spec", "volumes"); err != nil {
		return err
	}
	text, err := json.Marshal(volumes)
	if err != nil {
		return err
	}
	if digests := configmap.ReferencedDigests(text); len(digests) > 0 {
		return unstructured.SetNestedField(pod, strings.Join(digests, " "), "metadata", "annotations", configmap.Annotation)
	}
	return nil
}

// Encode returns the manifest that has a document in a file.
func Encode(file string, document map[string]any) (render.Manifest, error) {
	data, err := yaml.Marshal(document)
	if err != nil {
		return render.Manifest{}, err
	}
	return render.Parse(file, data)
}
