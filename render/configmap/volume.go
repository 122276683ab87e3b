package configmap

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// volumeSource is a ConfigMap or Secret that contributes files to a volume.
type volumeSource struct {
	kind     string
	field    string
	name     string
	items    []corev1.KeyToPath
	optional *bool
}

// replaceVolume replaces a ConfigMap, Secret or projected volume with a host directory. Other volumes are left
// unchanged.
func (a *applier) replaceVolume(field string, v corev1.Volume, doc map[string]any) {
	sources, mode, user := a.volumeSources(field, v)
	if len(sources) == 0 {
		return
	}
	if user != nil {
		a.addProblem(field, "defaultUser is not supported: the files are owned by root; grant access with the file mode or the Pod's fsGroup")
	}
	dir := Directory{}
	if s := a.pod.Spec.SecurityContext; s != nil {
		dir.Group = s.FSGroup
	}
	files := map[string]File{}
	for _, s := range sources {
		a.addFiles(files, s, mode)
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		file := files[name]
		if file.Mode&0o400 == 0 {
			a.addProblem(field, "mode %#o of %q must allow its owner, root, to read it", file.Mode, name)
		}
		if dir.Group != nil {
			// The kubelet does the same for read-only volumes (pkg/volume/volume_linux.go, changeFilePermission).
			file.Mode |= 0o440
		}
		dir.Files = append(dir.Files, file)
	}
	dir.MountPoints = a.findMountPoints(v.Name, dir)
	a.checkPaths(field, dir)
	a.updateMounts(v.Name, dir)
	delete(doc, "configMap")
	delete(doc, "secret")
	delete(doc, "projected")
	doc["hostPath"] = map[string]any{"path": dir.Path(), "type": string(corev1.HostPathDirectory)}
	a.directories = append(a.directories, dir)
}

// volumeSources returns the ConfigMaps and Secrets of a volume, if any, with the volume's default mode and user.
func (a *applier) volumeSources(field string, v corev1.Volume) (sources []volumeSource, mode *int32, user *int64) {
	if c := v.ConfigMap; c != nil {
		return []volumeSource{{"ConfigMap", field + ".configMap", c.Name, c.Items, c.Optional}}, c.DefaultMode, c.DefaultUser
	}
	if s := v.Secret; s != nil {
		return []volumeSource{{"Secret", field + ".secret", s.SecretName, s.Items, s.Optional}}, s.DefaultMode, s.DefaultUser
	}
	if v.Projected == nil {
		return nil, nil, nil
	}
	otherIndex := -1
	for i, s := range v.Projected.Sources {
		sourceField := fmt.Sprintf("%s.projected.sources[%d]", field, i)
		if c := s.ConfigMap; c != nil {
			sources = append(sources, volumeSource{"ConfigMap", sourceField + ".configMap", c.Name, c.Items, c.Optional})
		} else if s := s.Secret; s != nil {
			sources = append(sources, volumeSource{"Secret", sourceField + ".secret", s.Name, s.Items, s.Optional})
		} else {
			otherIndex = i
		}
	}
	if len(sources) > 0 && otherIndex >= 0 {
		a.addProblem(fmt.Sprintf("%s.projected.sources[%d]", field, otherIndex), "cannot share a volume with a ConfigMap or Secret: perch writes those files, but only the kubelet can provide this source; move it to a separate volume")
	}
	return sources, v.Projected.DefaultMode, v.Projected.DefaultUser
}

// addFiles adds the files of one source. If two files have the same path, the last one wins (pkg/volume/configmap,
// MakePayload; pkg/volume/projected, collectData).
func (a *applier) addFiles(files map[string]File, s volumeSource, defaultMode *int32) {
	if a.isOverLimit() {
		return
	}
	nameField := s.field
	// A Secret volume uses secretName instead of name.
	if s.kind == "ConfigMap" {
		nameField += ".name"
	}
	object := a.getObject(nameField, s.kind, s.name, s.optional)
	if object == nil {
		return
	}
	addFile := func(field, key, name string, mode *int32) {
		if isPathTooLong(name) {
			a.addProblem(field, "path %.40q… exceeds the file system's path length limit", name)
			return
		}
		if !isInside(path.Clean(name)) {
			a.addProblem(field, "path %q must name a file inside the volume", name)
			return
		}
		if !a.checkUsable(field, object, key) || !a.reserveBytes(field, object, key) {
			return
		}
		data := object.BinaryData[key]
		if text, ok := object.Data[key]; ok {
			data = []byte(text)
		}
		file := File{Path: path.Clean(name), Mode: uint32(corev1.ConfigMapVolumeSourceDefaultMode), Data: data, Secret: s.kind == "Secret"}
		if mode != nil {
			file.Mode = uint32(*mode) //nolint:gosec // podcheck ensures a value from 0 to 0777.
		}
		if encrypted, ok := object.Encrypted[key]; ok {
			file.Data = nil
			file.Encrypted = &encrypted
		}
		files[file.Path] = file
	}
	if len(s.items) == 0 {
		for _, key := range sortedKeys(object) {
			addFile(s.field, key, key, defaultMode)
		}
	}
	for i, item := range s.items {
		if a.isOverLimit() {
			return
		}
		field := fmt.Sprintf("%s.items[%d]", s.field, i)
		if item.User != nil {
			a.addProblem(field+".user", "is not supported: the file is owned by root; grant access with the file mode or the Pod's fsGroup")
		}
		if hasKey(object, item.Key) {
			addFile(field, item.Key, item.Path, cmp.Or(item.Mode, defaultMode))
		} else if !isTrue(s.optional) {
			a.addProblem(field+".key", "key %q not found in %s %s/%s (keys: %s)", item.Key, s.kind, a.pod.Namespace, s.name, formatNames(sortedKeys(object)))
		}
	}
}

func hasKey(m *Object, key string) bool {
	_, inData := m.Data[key]
	_, inBinaryData := m.BinaryData[key]
	return inData || inBinaryData
}

// isPathTooLong reports whether a path is too long to create on disk. The kubelet's own limit of 4096 bytes leaves no
// room for the volume's location.
func isPathTooLong(name string) bool {
	const maxNameBytes, maxPathBytes = 255, 2048
	return len(name) > maxPathBytes || slices.ContainsFunc(strings.Split(name, "/"), func(part string) bool { return len(part) > maxNameBytes })
}

// checkPaths rejects paths that are used as both a file and a directory.
func (a *applier) checkPaths(field string, dir Directory) {
	subdirs := dir.Directories()
	for _, file := range dir.Files {
		if _, isDir := slices.BinarySearch(subdirs, file.Path); isDir {
			a.addProblem(field, "%q is a file, but another file or mount requires it to be a directory", file.Path)
		}
	}
}
