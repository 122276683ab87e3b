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

// source is one ConfigMap or Secret of a volume.
type source struct {
	kind     string
	field    string
	name     string
	items    []corev1.KeyToPath
	optional *bool
}

// volume puts a folder of the node in the place of a volume that holds ConfigMaps or Secrets. Any other stays.
func (a *applying) volume(field string, v corev1.Volume, written map[string]any) {
	sources, mode, user := a.sources(field, v)
	if len(sources) == 0 {
		return
	}
	if user != nil {
		a.problem(field, "defaultUser is not supported: the files are root's; let others read them by their mode, or by the Pod's fsGroup")
	}
	folder := Folder{}
	if s := a.pod.Spec.SecurityContext; s != nil {
		folder.Group = s.FSGroup
	}
	files := map[string]File{}
	for _, s := range sources {
		a.files(files, s, mode)
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		file := files[name]
		if file.Mode&0o400 == 0 {
			a.problem(field, "the mode %#o of %q does not let root read it, whose file it is", file.Mode, name)
		}
		if folder.Group != nil {
			file.Mode |= 0o440 // pkg/volume/volume_linux.go, changeFilePermission, for a volume that is read only
		}
		folder.Files = append(folder.Files, file)
	}
	folder.Folders = a.mountpoints(v.Name, folder)
	a.checkPaths(field, folder)
	a.mount(v.Name, folder)
	delete(written, "configMap")
	delete(written, "secret")
	delete(written, "projected")
	written["hostPath"] = map[string]any{"path": folder.Path(), "type": string(corev1.HostPathDirectory)}
	a.folders = append(a.folders, folder)
}

// sources returns the ConfigMaps and Secrets of a volume; none if it has none.
func (a *applying) sources(field string, v corev1.Volume) (sources []source, mode *int32, user *int64) {
	if c := v.ConfigMap; c != nil {
		return []source{{"ConfigMap", field + ".configMap", c.Name, c.Items, c.Optional}}, c.DefaultMode, c.DefaultUser
	}
	if s := v.Secret; s != nil {
		return []source{{"Secret", field + ".secret", s.SecretName, s.Items, s.Optional}}, s.DefaultMode, s.DefaultUser
	}
	if v.Projected == nil {
		return nil, nil, nil
	}
	other := -1
	for i, s := range v.Projected.Sources {
		at := fmt.Sprintf("%s.projected.sources[%d]", field, i)
		if c := s.ConfigMap; c != nil {
			sources = append(sources, source{"ConfigMap", at + ".configMap", c.Name, c.Items, c.Optional})
		} else if s := s.Secret; s != nil {
			sources = append(sources, source{"Secret", at + ".secret", s.Name, s.Items, s.Optional})
		} else {
			other = i
		}
	}
	if len(sources) > 0 && other >= 0 {
		a.problem(fmt.Sprintf("%s.projected.sources[%d]", field, other), "cannot share a volume with a ConfigMap or Secret: perch writes that one's files, and only the kubelet knows these; give them a volume of their own")
	}
	return sources, v.Projected.DefaultMode, v.Projected.DefaultUser
}

// files adds those of one source; of two with one path the last one counts (pkg/volume/configmap, MakePayload; pkg/volume/projected, collectData).
func (a *applying) files(files map[string]File, s source, defaultMode *int32) {
	if a.ended() {
		return
	}
	named := s.field
	if s.kind == "ConfigMap" { // the Secret of a volume has a secretName
		named += ".name"
	}
	found := a.get(named, s.kind, s.name, s.optional)
	if found == nil {
		return
	}
	put := func(field, key, name string, mode *int32) {
		if tooLong(name) {
			a.problem(field, "the path %.40q… is longer than a disk takes", name)
			return
		}
		if !isInside(path.Clean(name)) {
			a.problem(field, "the path %q must name a file inside the volume", name)
			return
		}
		if !a.isUsable(field, found, key) || !a.fits(field, found, key) {
			return
		}
		data := found.BinaryData[key]
		if text, is := found.Data[key]; is {
			data = []byte(text)
		}
		file := File{Path: path.Clean(name), Mode: uint32(corev1.ConfigMapVolumeSourceDefaultMode), Data: data, Secret: s.kind == "Secret"}
		if mode != nil {
			file.Mode = uint32(*mode) //nolint:gosec // from 0 to 0777: podcheck has looked
		}
		if encrypted, is := found.Encrypted[key]; is {
			file.Data, file.Encrypted = nil, &encrypted
		}
		files[file.Path] = file
	}
	if len(s.items) == 0 {
		for _, key := range keys(found) {
			put(s.field, key, key, defaultMode)
		}
	}
	for i, item := range s.items {
		if a.ended() {
			return
		}
		field := fmt.Sprintf("%s.items[%d]", s.field, i)
		if item.User != nil {
			a.problem(field+".user", "is not supported: the file is root's; let others read it by its mode, or by the Pod's fsGroup")
		}
		if has(found, item.Key) {
			put(field, item.Key, item.Path, cmp.Or(item.Mode, defaultMode))
		} else if !is(s.optional) {
			a.problem(field+".key", "there is no %q in %s %s/%s, which has %s", item.Key, s.kind, a.pod.Namespace, s.name, list(keys(found)))
		}
	}
}

func has(m *Object, key string) bool {
	_, text := m.Data[key]
	_, binary := m.BinaryData[key]
	return text || binary
}

// tooLong reports whether no disk takes a path. The kubelet refuses one of more than 4096 bytes, which leaves no room for where it is.
func tooLong(name string) bool {
	const longestName, longestPath = 255, 2048
	return len(name) > longestPath || slices.ContainsFunc(strings.Split(name, "/"), func(part string) bool { return len(part) > longestName })
}

// checkPaths refuses what cannot lie beside each other.
func (a *applying) checkPaths(field string, f Folder) {
	folders := f.Directories()
	for _, file := range f.Files {
		if _, is := slices.BinarySearch(folders, file.Path); is {
			a.problem(field, "%q is a file, and something else is to be in its place, or in it", file.Path)
		}
	}
}
