package scaffold

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// Rendering replaces a Pod's references to ConfigMaps and Secrets with node-local directories and literal values. This file
// reverses that for a running Pod, so that the repository keeps the references.

var containerLists = []string{"initContainers", "containers"}

// sourceDocument returns a rendered Pod in the form that its overlay's patches apply to.
func sourceDocument(m render.Manifest) (map[string]any, error) {
	if m.Source == nil {
		return decodePod(m.Content())
	}
	document, err := decodePod(m.Source)
	visitReferences("", document, func(_ string, reference map[string]any, key string) {
		reference[key] = nameHashPattern.ReplaceAllString(fmt.Sprint(reference[key]), "")
	})
	return document, err
}

// nameHashPattern matches the suffix that kustomize appends to the names of generated objects, and to references to them,
// after all patches (sigs.k8s.io/kustomize/api/hasher, encode). A patch that contained the suffix would break on the next
// edit of the object.
var nameHashPattern = regexp.MustCompile(`-[2456789bcdfghkmt]{10}$`)

// referenceKinds holds the kind of object that each field of a Pod refers to.
var referenceKinds = map[string]string{"configMap": "ConfigMap", "configMapRef": "ConfigMap", "configMapKeyRef": "ConfigMap", "secret": "Secret"}

// visitReferences calls visit for each reference in part of a Pod, with the key that holds the name of the object.
func visitReferences(field string, value any, visit func(kind string, reference map[string]any, key string)) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			visitReferences(field, item, visit)
		}
	case map[string]any:
		for key, child := range value {
			isNameField := referenceKinds[field] != "" && (key == "name" || key == "secretName")
			if _, isString := child.(string); isString && isNameField {
				visit(referenceKinds[field], value, key)
			}
			visitReferences(key, child, visit)
		}
	}
}

// restoreReferences returns the running Pod with the ConfigMap and Secret references of its source in the repository. It
// fails if the running Pod uses different content than the repository, because that could be expressed only as a copy of
// the content or as a node-local path.
func restoreReferences(rendered, running render.Manifest) (map[string]any, error) {
	source, err := sourceDocument(rendered)
	if err != nil {
		return nil, err
	}
	result, err := decodePod(rendered.Content())
	if err != nil {
		return nil, err
	}
	pod, err := decodePod(running.Content())
	if err != nil {
		return nil, err
	}
	sourceSpec := asMap(source["spec"])
	resultSpec := asMap(result["spec"])
	spec := asMap(pod["spec"])
	restoreItems(asList(sourceSpec["volumes"]), asList(resultSpec["volumes"]), asList(spec["volumes"]))
	if err := checkNoPrivatePaths(running, pod); err != nil {
		return nil, fmt.Errorf("%w; run init --into in a checkout of the commit that the node runs, and merge the result", err)
	}
	delete(asMap(asMap(pod["metadata"])["annotations"]), configmap.Annotation)
	for _, list := range containerLists {
		for _, item := range asList(spec[list]) {
			container := asMap(item)
			sourceContainer := findNamed(asList(sourceSpec[list]), itemName(item))
			resultContainer := findNamed(asList(resultSpec[list]), itemName(item))
			restoreMounts(sourceContainer, resultContainer, container, asList(spec["volumes"]))
			if variable := restoreEnvironment(sourceContainer, resultContainer, container); variable != "" {
				return nil, fmt.Errorf("%s: Pod %s, container %s: variable %s differs from the ConfigMap that sets it in the repository; "+
					"make the ConfigMap and the manifest consistent, and run init again", running.File, running, itemName(item), variable)
			}
		}
	}
	return pod, nil
}

// listDetachedObjects returns the ConfigMaps and Secrets that a Pod uses in the repository but not on the node.
func listDetachedObjects(rendered, running render.Manifest) []string {
	source, err := sourceDocument(rendered)
	if err != nil {
		return nil
	}
	restored, err := restoreReferences(rendered, running)
	if err != nil {
		return nil // The import fails with this error.
	}
	kept := listReferences(restored)
	return slices.DeleteFunc(listReferences(source), func(object string) bool { return slices.Contains(kept, object) })
}

// listReferences returns the kind and name of each ConfigMap and Secret that a Pod refers to.
func listReferences(pod map[string]any) []string {
	var objects []string
	visitReferences("", pod, func(kind string, reference map[string]any, key string) {
		objects = append(objects, fmt.Sprint(kind, " ", reference[key]))
	})
	slices.Sort(objects)
	return slices.Compact(objects)
}

// checkNoPrivatePaths returns an error if a Pod mounts a directory that perch wrote for a ConfigMap or Secret. Such a
// directory exists only on that node's disk and cannot be restored from the repository.
func checkNoPrivatePaths(m render.Manifest, pod map[string]any) error {
	for i, volume := range asList(asMap(pod["spec"])["volumes"]) {
		directory, _ := asMap(asMap(volume)["hostPath"])["path"].(string)
		if strings.HasPrefix(directory, configmap.Root+"/") {
			return fmt.Errorf("%s: spec.volumes[%d]: Pod %s mounts volume %q from a ConfigMap or Secret whose content is not in the repository",
				m.File, i, m, itemName(volume))
		}
	}
	return nil
}

// checkCopyable returns an error if a manifest cannot be copied into the repository unchanged.
func checkCopyable(m render.Manifest) error {
	pod, err := decodePod(m.Content())
	if err != nil {
		return err
	}
	if err := checkNoPrivatePaths(m, pod); err != nil {
		return fmt.Errorf("%w; run init --into in a clone of the repository that has the Pod, or skip it with --leave-out %s", err, m.File)
	}
	return nil
}

// restoreItems replaces each running item that equals a rendered one with the source of that item.
func restoreItems(source, rendered, running []any) {
	for i, item := range running {
		if at := slices.IndexFunc(rendered, func(other any) bool { return reflect.DeepEqual(other, item) }); at >= 0 {
			running[i] = source[at]
		}
	}
}

// restoreMounts restores the mounts of volumes whose references were restored, because rendering makes those mounts
// read-only.
func restoreMounts(source, rendered, running map[string]any, volumes []any) {
	mounts := asList(running["volumeMounts"])
	for i, mount := range mounts {
		if hasReference(findNamed(volumes, itemName(mount))) {
			restoreItems(asList(source["volumeMounts"]), asList(rendered["volumeMounts"]), mounts[i:i+1])
		}
	}
}

// restoreEnvironment restores the env and envFrom fields of a running container. If a variable conflicts with the
// repository, it returns the variable's name.
func restoreEnvironment(source, rendered, running map[string]any) (conflict string) {
	if reflect.DeepEqual(rendered["env"], running["env"]) {
		delete(running, "env")
		for _, field := range []string{"env", "envFrom"} {
			if value, found := source[field]; found {
				running[field] = value
			}
		}
		return ""
	}
	// Rendering lists the variables from envFrom before those from env (see package render/configmap).
	imported := asList(rendered["env"])
	for _, variable := range slices.Backward(asList(source["env"])) {
		if last := len(imported) - 1; last >= 0 && itemName(imported[last]) == itemName(variable) {
			imported = imported[:last]
		}
	}
	explicit := asList(rendered["env"])[len(imported):]
	variables := asList(running["env"])
	if len(imported) > 0 && len(variables) >= len(imported) && reflect.DeepEqual(imported, variables[:len(imported)]) {
		running["envFrom"] = source["envFrom"]
		variables = variables[len(imported):]
		imported = nil
	}
	for i, variable := range variables {
		name := itemName(variable)
		written := findNamed(asList(source["env"]), name)
		switch {
		case hasReference(written) && reflect.DeepEqual(variable, any(findNamed(explicit, name))):
			variables[i] = maps.Clone(written)
		case hasReference(written), written == nil && findNamed(imported, name) != nil:
			return name
		}
	}
	delete(running, "env")
	if len(variables) > 0 {
		running["env"] = variables
	}
	return ""
}

func asMap(value any) map[string]any {
	mapping, _ := value.(map[string]any)
	return mapping
}

func asList(value any) []any {
	list, _ := value.([]any)
	return list
}

// findNamed returns the first list item with the given name, or nil.
func findNamed(list []any, name string) map[string]any {
	for _, item := range list {
		if itemName(item) == name {
			return asMap(item)
		}
	}
	return nil
}
