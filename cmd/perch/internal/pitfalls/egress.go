package pitfalls

import (
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/paths"
)

const egressWarning = "--egress-selector-config-file has a udsName in egressSelections[%d] that no mount provides, " +
	"so that traffic would fail; mount the socket's directory from the host, or as an emptyDir that the proxy's container shares"

// egressConfig is a part of EgressSelectorConfiguration in k8s.io/apiserver/pkg/apis/apiserver.
type egressConfig struct {
	EgressSelections []struct {
		Connection struct {
			Transport struct{ UDS struct{ UDSName string } }
		}
	}
}

// checkEgressSockets warns about a socket that the API server cannot reach. The server still becomes ready, because it
// dials for each connection (k8s.io/apiserver/pkg/server/egressselector, udsGRPCConnector).
func checkEgressSockets(s subject) (messages []string) {
	server := findAPIServer(s.Manifest, s.read)
	var config egressConfig
	if server.decodeFile(server.Get("egress-selector-config-file"), &config) != nil {
		return nil
	}
	for i, selection := range config.EgressSelections {
		if !s.mayHaveSocket(server.Container, selection.Connection.Transport.UDS.UDSName) {
			messages = append(messages, fmt.Sprintf(egressWarning, i))
		}
	}
	return messages
}

// mayHaveSocket reports whether another program may listen at a socket name of a container.
func (s subject) mayHaveSocket(container corev1.Container, socket string) bool {
	// An abstract socket, whose name starts with "@", needs no file. /proc leads to the files of other processes.
	if !path.IsAbs(socket) || paths.IsWithin(socket, "/proc") {
		return true
	}
	// The container's own script may start the proxy.
	if strings.Contains(strings.Join(slices.Concat(container.Command, container.Args), " "), socket) {
		return true
	}
	names := []string{socket}
	if paths.IsWithin(socket, "/var/run") { // In most images, /var/run is a link to /run.
		names = append(names, strings.TrimPrefix(path.Clean(socket), "/var"))
	} else if paths.IsWithin(socket, "/run") {
		names = append(names, "/var"+socket)
	}
	return slices.ContainsFunc(names, func(name string) bool {
		mount := controlplane.FindMount(container, name)
		return mount != nil && s.mayBeWrittenByOthers(mount.Name, container.Name)
	})
}

// mayBeWrittenByOthers reports whether a program outside a container may create files in a volume.
func (s subject) mayBeWrittenByOthers(volumeName, containerName string) bool {
	for _, volume := range s.Pod.Spec.Volumes {
		if volume.Name == volumeName && volume.HostPath != nil {
			_, isRendered := s.findRenderedVolume(volume.HostPath.Path)
			return !isRendered
		}
	}
	return slices.ContainsFunc(controlplane.LongRunningContainers(s.Pod.Spec), func(other corev1.Container) bool {
		isSameVolume := func(mount corev1.VolumeMount) bool { return mount.Name == volumeName }
		return other.Name != containerName && slices.ContainsFunc(other.VolumeMounts, isSameVolume)
	})
}
