package rollout

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/rollout/podyaml"
)

const (
	// keptEncryptionDir is where a restored API server mounts the encryption configuration that it keeps. The original mount
	// path may belong to an old volume, whose other files the rollback restores.
	keptEncryptionDir = "/perch-kept"
	// keptVolumePrefix starts the names of the volumes that mergeEncryption adds.
	keptVolumePrefix = "perch-kept-"
)

// mergeEncryption returns the old manifest of an API server with the encryption flags of the new one, and with its mounts
// for the configuration and for the given sockets. It fails if a script or another container is involved.
func mergeEncryption(old, next render.Manifest, sockets []string) (render.Manifest, error) {
	before, _ := controlplane.Find(old.Pod, controlplane.APIServer)
	after, _ := controlplane.Find(next.Pod, controlplane.APIServer)
	if _, isEditable := before.Invocation(); !isEditable {
		return render.Manifest{}, errors.New("a script or an entrypoint starts the API server")
	}
	if len(next.Pod.Spec.Containers)+len(next.Pod.Spec.InitContainers) > 1 && len(sockets) > 0 {
		return render.Manifest{}, errors.New("another container of the Pod may be its KMS plugin")
	}
	merged, err := podyaml.Decode(old)
	if err != nil {
		return render.Manifest{}, err
	}
	source, err := podyaml.Decode(next)
	if err != nil {
		return render.Manifest{}, err
	}
	container := podyaml.FindContainer(merged, before.Container.Name)
	setEncryptionFlags(container, before, after)

	isKept := func(element any) bool { return strings.HasPrefix(podyaml.ElementName(element), keptVolumePrefix) }
	volumes := slices.DeleteFunc(podyaml.SpecList(merged, "volumes"), isKept)
	mounts, _ := container["volumeMounts"].([]any)
	mounts = slices.DeleteFunc(mounts, isKept)
	config := after.Get(controlplane.EncryptionConfigFlag)
	for i, file := range append([]string{config}, sockets...) {
		if file == "" || strings.HasPrefix(file, "@") {
			continue
		}
		if _, err := controlplane.HostFile(next.Pod, after.Container, file); err != nil {
			return render.Manifest{}, err
		}
		mount, volume := copyMount(source, after, file, fmt.Sprint(keptVolumePrefix, i))
		if i == 0 {
			mount["mountPath"] = path.Join(keptEncryptionDir, mountPathOf(mount))
		}
		mounts = slices.DeleteFunc(mounts, func(other any) bool { return mountPathOf(other) == mountPathOf(mount) })
		mounts = append(mounts, mount)
		volumes = append(volumes, volume)
	}
	container["volumeMounts"] = mounts
	if err := podyaml.SetVolumes(merged, volumes); err != nil {
		return render.Manifest{}, err
	}
	return podyaml.Encode(old.File, merged)
}

// setEncryptionFlags replaces the encryption flags in the document of the old container with those of the new one.
func setEncryptionFlags(container map[string]any, before, after controlplane.Component) {
	words := controlplane.RemoveFlags(slices.Concat(before.Container.Command, before.Container.Args), isEncryptionFlag)
	for _, flag := range after.Flags() {
		value := after.Get(flag)
		if flag == controlplane.EncryptionConfigFlag && value != "" {
			value = path.Join(keptEncryptionDir, value)
		}
		if strings.HasPrefix(flag, controlplane.EncryptionConfigFlag) {
			words = append(words, "--"+flag+"="+value)
		}
	}
	field := "command"
	if len(before.Container.Command) == 0 { // The words are the arguments of the image's entrypoint.
		field = "args"
	}
	delete(container, "args")
	container[field] = words
}

func isEncryptionFlag(flag controlplane.Flag) bool {
	return strings.HasPrefix(flag.Name, controlplane.EncryptionConfigFlag)
}

// copyMount returns copies of the mount that provides a file to a component, and of its volume, under a new name.
func copyMount(pod map[string]any, c controlplane.Component, file, name string) (mount, volume map[string]any) {
	mounts, _ := podyaml.FindContainer(pod, c.Container.Name)["volumeMounts"].([]any)
	for _, element := range mounts {
		covers := strings.HasPrefix(path.Clean(file)+"/", strings.TrimSuffix(mountPathOf(element), "/")+"/")
		if covers && (mount == nil || len(mountPathOf(element)) > len(mountPathOf(mount))) {
			mount, _ = element.(map[string]any)
		}
	}
	volume = maps.Clone(podyaml.FindNamed(podyaml.SpecList(pod, "volumes"), podyaml.ElementName(mount)))
	volume["name"] = name
	mount = maps.Clone(mount)
	mount["name"] = name
	return mount, volume
}

func mountPathOf(mount any) string {
	object, _ := mount.(map[string]any)
	mountPath, _ := object["mountPath"].(string)
	return path.Clean(mountPath)
}
