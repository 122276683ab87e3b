package etcddata

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/podyaml"
)

// programFields are the fields of a container that have to match its image. For example, etcd 3.7 exits on
// the --experimental-* flags of 3.6.
var programFields = []string{"image", "imagePullPolicy", "command", "args", "workingDir", "env", "envFrom", "volumeMounts"}

// mergeEtcdProgram returns the old manifest with the image, command, environment and files of the upgraded etcd
// container. It works on generic documents, so that fields that perch does not recognize are preserved.
func mergeEtcdProgram(old, upgraded render.Manifest) (render.Manifest, error) {
	merged, err := podyaml.Decode(old)
	if err != nil {
		return render.Manifest{}, err
	}
	source, err := podyaml.Decode(upgraded)
	if err != nil {
		return render.Manifest{}, err
	}
	oldContainer := manifestset.FindEtcd(old).Container
	newContainer := manifestset.FindEtcd(upgraded).Container
	target := podyaml.FindContainer(merged, oldContainer.Name)
	program := podyaml.FindContainer(source, newContainer.Name)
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
	oldVolumes := podyaml.SpecList(merged, "volumes")
	var volumes []any
	for _, volume := range podyaml.SpecList(source, "volumes") {
		if name := podyaml.ElementName(volume); hasVolumeMount(newContainer, name) {
			volumes = append(volumes, volume)
		} else if oldVolume := podyaml.FindNamed(oldVolumes, name); oldVolume != nil {
			volumes = append(volumes, oldVolume)
		}
	}
	for _, volume := range oldVolumes {
		name := podyaml.ElementName(volume)
		isObsolete := hasVolumeMount(oldContainer, name) && !isMountedByOthers(old.Pod, oldContainer.Name, name)
		if !isObsolete && podyaml.FindNamed(volumes, name) == nil {
			volumes = append(volumes, volume)
		}
	}
	if err := podyaml.SetVolumes(merged, volumes); err != nil {
		return render.Manifest{}, err
	}
	return podyaml.Encode(old.File, merged)
}

func hasVolumeMount(container corev1.Container, volume string) bool {
	return slices.ContainsFunc(container.VolumeMounts, func(mount corev1.VolumeMount) bool { return mount.Name == volume })
}

func isMountedByOthers(pod *corev1.Pod, container, volume string) bool {
	return slices.ContainsFunc(slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers), func(other corev1.Container) bool {
		return other.Name != container && hasVolumeMount(other, volume)
	})
}
