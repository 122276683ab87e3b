package rollout

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/json"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// programFields are the fields of a container that have to match its image. For example, etcd 3.7 exits on
// the --experimental-* flags of 3.6.
var programFields = []string{"image", "imagePullPolicy", "command", "args", "workingDir", "env", "envFrom", "volumeMounts"}

// mergeEtcdProgram returns the old manifest with the image, command, environment and files of the upgraded etcd
// container. It works on generic documents, so that fields that perch does not recognize are preserved.
func mergeEtcdProgram(old, upgraded render.Manifest) (render.Manifest, error) {
	merged, err := decodeDocument(old)
	if err != nil {
		return render.Manifest{}, err
	}
	source, err := decodeDocument(upgraded)
	if err != nil {
		return render.Manifest{}, err
	}
	oldContainer := findEtcd(old).Container
	newContainer := findEtcd(upgraded).Container
	target := findContainer(merged, oldContainer.Name)
	program := findContainer(source, newContainer.Name)
	if target == nil || program == nil {
		return render.Manifest{}, fmt.Errorf("find the etcd container of Pod %s", old)
	}
	for _, field := range programFields {
		delete(target, field)
		if value, isSet := program[field]; isSet {
			target[field] = value
		}
	}

	// The volumes of the upgraded container come from the upgraded Pod, and all others from the old one. They keep the
	// order of the upgraded Pod, so that the result equals that Pod if nothing else differs.
	oldVolumes := specList(merged, "volumes")
	var volumes []any
	for _, volume := range specList(source, "volumes") {
		if name := elementName(volume); hasVolumeMount(newContainer, name) {
			volumes = append(volumes, volume)
		} else if oldVolume := findNamed(oldVolumes, name); oldVolume != nil {
			volumes = append(volumes, oldVolume)
		}
	}
	for _, volume := range oldVolumes {
		name := elementName(volume)
		isObsolete := hasVolumeMount(oldContainer, name) && !isMountedByOthers(old.Pod, oldContainer.Name, name)
		if !isObsolete && findNamed(volumes, name) == nil {
			volumes = append(volumes, volume)
		}
	}
	if err := setVolumes(merged, volumes); err != nil {
		return render.Manifest{}, err
	}
	data, err := yaml.Marshal(merged)
	if err != nil {
		return render.Manifest{}, err
	}
	return render.Parse(old.File, data)
}

// setVolumes sets the volumes of a Pod, and the annotation that names the directories of its ConfigMaps and Secrets.
func setVolumes(pod map[string]any, volumes []any) error {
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

func decodeDocument(m render.Manifest) (map[string]any, error) {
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

// specList returns a list field of a Pod's spec without copying it.
func specList(pod map[string]any, field string) []any {
	value, _, _ := unstructured.NestedFieldNoCopy(pod, "spec", field)
	list, _ := value.([]any)
	return list
}

func findContainer(pod map[string]any, name string) map[string]any {
	return findNamed(slices.Concat(specList(pod, "containers"), specList(pod, "initContainers")), name)
}

func findNamed(list []any, name string) map[string]any {
	for _, element := range list {
		if object, isObject := element.(map[string]any); isObject && elementName(object) == name {
			return object
		}
	}
	return nil
}

func elementName(element any) string {
	object, _ := element.(map[string]any)
	name, _ := object["name"].(string)
	return name
}

func hasVolumeMount(container corev1.Container, volume string) bool {
	return slices.ContainsFunc(container.VolumeMounts, func(mount corev1.VolumeMount) bool { return mount.Name == volume })
}

func isMountedByOthers(pod *corev1.Pod, container, volume string) bool {
	return slices.ContainsFunc(slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers), func(other corev1.Container) bool {
		return other.Name != container && hasVolumeMount(other, volume)
	})
}
