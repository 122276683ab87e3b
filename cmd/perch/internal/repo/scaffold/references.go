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

// Rendering replaces a Pod's references to ConfigMaps and Secrets with directories of one node and with literal values. This file reverses
// that for a running Pod, so that the repository keeps the references.

var containerLists = []string{"initContainers", "containers"}

// sourceDocument returns a rendered Pod as the patches of its overlay see it.
func sourceDocument(m render.Manifest) (map[string]any, error) {
	if m.Source == nil {
		return decode(m.Content())
	}
	document, err := decode(m.Source)
	removeNameHashes("", document)
	return document, err
}

// nameHash is the suffix that kustomize gives a generated object, and the references to it, after all patches
// (sigs.k8s.io/kustomize/api/hasher, encode). A patch that contained it would break with the next edit of the object.
var nameHash = regexp.MustCompile(`-[2456789bcdfghkmt]{10}$`)

func removeNameHashes(field string, value any) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			removeNameHashes(field, item)
		}
	case map[string]any:
		isReference := slices.Contains([]string{"configMap", "configMapRef", "configMapKeyRef", "secret"}, field)
		for key, child := range value {
			if name, isString := child.(string); isString && isReference && (key == "name" || key == "secretName") {
				value[key] = nameHash.ReplaceAllString(name, "")
			}
			removeNameHashes(key, child)
		}
	}
}

// restoreReferences returns a running Pod with the references that the rendered Pod has in the repository. It fails if the running Pod
// uses other content than the repository has, because only a copy of that content or a path of this node could describe it.
func restoreReferences(rendered, running render.Manifest) (map[string]any, error) {
	source, err := sourceDocument(rendered)
	if err != nil {
		return nil, err
	}
	result, err := decode(rendered.Content())
	if err != nil {
		return nil, err
	}
	pod, err := decode(running.Content())
	if err != nil {
		return nil, err
	}
	sourceSpec, resultSpec, spec := asMap(source["spec"]), asMap(result["spec"]), asMap(pod["spec"])
	restoreItems(asList(sourceSpec["volumes"]), asList(resultSpec["volumes"]), asList(spec["volumes"]))
	if err := checkNoPrivatePaths(running, pod); err != nil {
		return nil, fmt.Errorf("%w; run init --into in a checkout of the commit that the node runs, and merge the result", err)
	}
	delete(asMap(asMap(pod["metadata"])["annotations"]), configmap.Annotation)
	for _, list := range containerLists {
		for _, item := range asList(spec[list]) {
			container := asMap(item)
			sourceContainer := findNamed(asList(sourceSpec[list]), nameOf(item))
			resultContainer := findNamed(asList(resultSpec[list]), nameOf(item))
			restoreMounts(sourceContainer, resultContainer, container, asList(spec["volumes"]))
			if variable := restoreEnvironment(sourceContainer, resultContainer, container); variable != "" {
				return nil, fmt.Errorf("%s: Pod %s, container %s: variable %s differs from the ConfigMap that sets it in the repository; "+
					"change the ConfigMap or the manifest so that they agree, and run init again", running.File, running, nameOf(item), variable)
			}
		}
	}
	return pod, nil
}

// checkNoPrivatePaths returns an error if a Pod document mounts a directory that perch wrote for a ConfigMap or Secret. Such a directory
// exists on one disk only, and no push can restore it.
func checkNoPrivatePaths(m render.Manifest, pod map[string]any) error {
	for i, volume := range asList(asMap(pod["spec"])["volumes"]) {
		directory, _ := asMap(asMap(volume)["hostPath"])["path"].(string)
		if strings.HasPrefix(directory, configmap.Root+"/") {
			return fmt.Errorf("%s: spec.volumes[%d]: Pod %s mounts volume %q from a ConfigMap or Secret that the repository does not have with this content",
				m.File, i, m, nameOf(volume))
		}
	}
	return nil
}

// checkCopyable returns an error if a manifest must not be copied into the repository as it is.
func checkCopyable(m render.Manifest) error {
	pod, err := decode(m.Content())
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

// restoreMounts restores the mounts of volumes that are references again. Rendering makes only those mounts read-only.
func restoreMounts(source, rendered, running map[string]any, volumes []any) {
	mounts := asList(running["volumeMounts"])
	for i, mount := range mounts {
		if refers(findNamed(volumes, nameOf(mount))) {
			restoreItems(asList(source["volumeMounts"]), asList(rendered["volumeMounts"]), mounts[i:i+1])
		}
	}
}

// restoreEnvironment restores env and envFrom of a running container. It returns the name of a variable that prevents this, if any.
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
	// The variables of envFrom come first, and those of env follow (render/configmap, environment).
	imported := asList(rendered["env"])
	for _, variable := range slices.Backward(asList(source["env"])) {
		if last := len(imported) - 1; last >= 0 && nameOf(imported[last]) == nameOf(variable) {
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
		name := nameOf(variable)
		written := findNamed(asList(source["env"]), name)
		switch {
		case refers(written) && reflect.DeepEqual(variable, any(findNamed(explicit, name))):
			variables[i] = maps.Clone(written)
		case refers(written), written == nil && findNamed(imported, name) != nil:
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

// findNamed returns the first item of a list with a name, or nil.
func findNamed(list []any, name string) map[string]any {
	for _, item := range list {
		if nameOf(item) == name {
			return asMap(item)
		}
	}
	return nil
}
