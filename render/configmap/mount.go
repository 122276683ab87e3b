package configmap

import (
	"fmt"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/lists"
)

// mount is a volume mount of one container.
type mount struct {
	corev1.VolumeMount
	field string
	doc   map[string]any
	// nestedMounts lists the relative paths at which other volumes are mounted inside this one.
	nestedMounts []string
}

// maxMountPathBytes is the maximum path length on Linux.
const maxMountPathBytes = 4096

// collectMounts records a container's volume mounts and the mounts nested in each.
func (a *applier) collectMounts(c container) {
	mounts := make([]mount, len(c.VolumeMounts))
	byPath := map[string]*mount{}
	for i, m := range c.VolumeMounts {
		mounts[i] = mount{VolumeMount: m, field: fmt.Sprintf("%s.volumeMounts[%d]", c.field, i), doc: listElement(c.doc, "volumeMounts", i)}
		if len(m.MountPath) <= maxMountPathBytes {
			byPath[path.Clean(m.MountPath)] = &mounts[i]
		}
	}
	for name := range byPath {
		for dir := range parentDirs(name) {
			// Only the nearest enclosing mount needs the mount point.
			if parent := byPath[dir]; parent != nil {
				parent.nestedMounts = append(parent.nestedMounts, name[len(dir)+1:])
				break
			}
		}
	}
	for _, m := range mounts {
		a.mounts[m.Name] = append(a.mounts[m.Name], m)
	}
}

// findMountPoints returns the subdirectories of a volume on which the Pod mounts other volumes. They cannot be created
// later because the volume is read-only, so the kubelet creates them in advance (pkg/volume/util/nested_volumes.go).
func (a *applier) findMountPoints(volume string, content Directory) (mountPoints []string) {
	existing := content.Directories()
	for _, m := range a.mounts[volume] {
		for _, nested := range m.nestedMounts {
			dir := path.Join(m.SubPath, nested)
			switch {
			case !isInside(nested):
				a.addProblem(m.field+".mountPath", "another volume is mounted at %q, which is outside volume %q: use absolute mount paths without \"..\"", m.MountPath+"/"+nested, volume)
				continue
			case !isInside(dir):
				continue // updateMounts rejects the subPath.
			case isPathTooLong(dir):
				a.addProblem(m.field+".mountPath", "another volume is mounted inside this one at %.40q…, which exceeds the file system's path length limit", nested)
				continue
			}
			if _, exists := slices.BinarySearch(existing, dir); !exists {
				mountPoints = append(mountPoints, dir)
			}
		}
	}
	slices.Sort(mountPoints)
	return slices.Compact(mountPoints)
}

// updateMounts makes all mounts of a volume read-only and validates their subpaths. The kubelet enforces read-only
// mounts for ConfigMaps but not for host paths (pkg/kubelet/kubelet_pods.go, makeMounts).
func (a *applier) updateMounts(volume string, dir Directory) {
	paths := dir.Paths()
	for _, m := range a.mounts[volume] {
		if m.doc != nil {
			m.doc["readOnly"] = true
		}
		subPath := path.Clean(m.SubPath)
		switch {
		case a.isOverLimit():
			return
		case m.SubPathExpr != "":
			a.addProblem(m.field+".subPathExpr", "cannot be used with a ConfigMap in a static Pod, because the kubelet would create a directory for a missing path: use subPath instead")
		case subPath != "." && !paths[subPath]:
			a.addProblem(m.field+".subPath", "%q not found in volume %q (files: %s): the kubelet would create an empty directory in its place", m.SubPath, volume, formatNames(dir.filePaths()))
		}
	}
}

func (d Directory) filePaths() []string {
	return lists.Map(d.Files, func(file File) string { return file.Path })
}
