package guard

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// FileReader reads a file in a container; see volumes.Dir.ReadMountedFile.
type FileReader func(m render.Manifest, container corev1.Container, file string) ([]byte, error)

// ReadRenderedFile is the FileReader for commands that do not run on the node. It reads nothing from this machine.
func ReadRenderedFile(m render.Manifest, container corev1.Container, file string) ([]byte, error) {
	hostFile, err := controlplane.HostFile(m.Pod, container, file)
	if err != nil {
		return nil, err
	}
	if found := configmap.FindFile(m.Volumes, hostFile); found != nil && found.Encrypted == nil {
		return found.Data, nil
	}
	return nil, fmt.Errorf("%s is encrypted, or not in the repository", file)
}

// Decode reads a YAML or JSON file. Its error may quote the file.
func (read FileReader) Decode(m render.Manifest, container corev1.Container, file string, into any) error {
	data, err := read(m, container, file)
	if err != nil {
		return err
	}
	return strictyaml.UnmarshalLenient(data, into)
}
