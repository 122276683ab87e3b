package configmap

import (
	"fmt"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// mount is one place at which a container mounts a volume.
type mount struct {
	corev1.VolumeMount
	field   string
	written map[string]any
	inside  []string // where other volumes are mounted in it
}

// longestMount is the longest path that Linux takes.
const longestMount = 4096

// findMounts notes where a container mounts each volume, and what it mounts inside of that.
func (a *applying) findMounts(c container) {
	all, at := make([]mount, len(c.VolumeMounts)), map[string]*mount{}
	for i, m := range c.VolumeMounts {
		all[i] = mount{VolumeMount: m, field: fmt.Sprintf("%s.volumeMounts[%d]", c.field, i), written: element(c.written, "volumeMounts", i)}
		if len(m.MountPath) <= longestMount {
			at[path.Clean(m.MountPath)] = &all[i]
		}
	}
	for name := range at {
		for dir := range above(name) {
			if around := at[dir]; around != nil { // what lies further out has nothing to do with it
				around.inside = append(around.inside, name[len(dir)+1:])
				break
			}
		}
	}
	for _, m := range all {
		a.mounts[m.Name] = append(a.mounts[m.Name], m)
	}
}

// mountpoints are the folders in which a Pod mounts other volumes within this one. Nothing can make them later, since it is read only; so the
// kubelet makes them beforehand (pkg/volume/util/nested_volumes.go).
func (a *applying) mountpoints(volume string, of Folder) (folders []string) {
	there := of.Directories()
	for _, m := range a.mounts[volume] {
		for _, inside := range m.inside {
			dir := path.Join(m.SubPath, inside)
			switch {
			case !isInside(inside):
				a.problem(m.field+".mountPath", "another volume is mounted at %q, which leads out of volume %q: use absolute mount paths without \"..\"", m.MountPath+"/"+inside, volume)
				continue
			case !isInside(dir):
				continue // mount refuses the subPath.
			case tooLong(dir):
				a.problem(m.field+".mountPath", "another volume is mounted inside this one at %.40q…, which is too long for a file system", inside)
				continue
			}
			if _, is := slices.BinarySearch(there, dir); !is {
				folders = append(folders, dir)
			}
		}
	}
	slices.Sort(folders)
	return slices.Compact(folders)
}

// mount has containers mount a folder as they would the volume: the kubelet lets nobody write to a ConfigMap, and anybody to the node's
// folders (pkg/kubelet/kubelet_pods.go, makeMounts).
func (a *applying) mount(volume string, folder Folder) {
	there := folder.Paths()
	for _, m := range a.mounts[volume] {
		if m.written != nil {
			m.written["readOnly"] = true
		}
		subPath := path.Clean(m.SubPath)
		switch {
		case a.ended():
			return
		case m.SubPathExpr != "":
			a.problem(m.field+".subPathExpr", "cannot be used with a ConfigMap in a static Pod, since the kubelet would make a folder of what is not there: write it out as subPath")
		case subPath != "." && !there[subPath]:
			a.problem(m.field+".subPath", "there is no %q in volume %q, which has %s: the kubelet would make an empty folder of it", m.SubPath, volume, list(folder.names()))
		}
	}
}

func (f Folder) names() (all []string) {
	for _, file := range f.Files {
		all = append(all, file.Path)
	}
	return all
}
