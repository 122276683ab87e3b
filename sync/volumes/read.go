package volumes

import (
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// maxMountedFileBytes limits a file that ReadMountedFile returns. It is the limit of a ConfigMap or Secret in Kubernetes.
const maxMountedFileBytes = 1 << 20

// ReadMountedFile returns the content of a file as a container would see it. The file may be on the host, in a volume that
// exists, or in one of the manifest's Volumes that has not been written yet. Nothing is written.
func (d *Dir) ReadMountedFile(m render.Manifest, container corev1.Container, file string) ([]byte, error) {
	return d.readFile(m, container, file, true)
}

// readFile implements ReadMountedFile. Without includesEdits, a volume's file always comes from the manifest.
func (d *Dir) readFile(m render.Manifest, container corev1.Container, file string, includesEdits bool) ([]byte, error) {
	hostFile, err := controlplane.HostFile(m.Pod, container, file)
	if err != nil {
		return nil, err
	}
	relative, isInVolume := strings.CutPrefix(hostFile, configmap.Root+"/")
	if !isInVolume {
		return readRegularFile(hostFile)
	}
	digest, name, _ := strings.Cut(relative, "/")
	if includesEdits && d.Has(digest) {
		return readRegularFile(d.Path(relative))
	}
	for _, volume := range m.Volumes {
		i := slices.IndexFunc(volume.Files, func(f configmap.File) bool { return f.Path == name })
		if i < 0 || volume.Digest() != digest {
			continue
		}
		files, err := d.decrypt(volume.Files[i : i+1])
		if err != nil {
			return nil, err
		}
		return files[0].Data, nil
	}
	return nil, &fs.PathError{Op: "open", Path: file, Err: fs.ErrNotExist}
}

// readRegularFile refuses devices and pipes, which a path from Git may name.
func readRegularFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() == 0 || info.Size() > maxMountedFileBytes {
		return nil, fmt.Errorf("%s is empty, is not a regular file, or exceeds %d bytes", path, maxMountedFileBytes)
	}
	return os.ReadFile(path)
}
