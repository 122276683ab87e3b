package guard

import (
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/paths"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

const egressReason = "--egress-selector-config-file has a udsName in egressSelections[%d] that no mount provides, " +
	"so that traffic would fail; mount the socket's directory from the host, or as an emptyDir that the proxy's container shares"

// egressConfig is a part of EgressSelectorConfiguration in k8s.io/apiserver/pkg/apis/apiserver.
type egressConfig struct {
	EgressSelections []struct {
		Connection struct {
			Transport struct{ UDS struct{ UDSName string } }
		}
	}
}

// findUnmountedEgressSockets objects to each socket that an API server cannot reach. The server still becomes ready, because
// it dials for each connection (k8s.io/apiserver/pkg/server/egressselector, udsGRPCConnector).
func findUnmountedEgressSockets(set render.Manifests, read FileReader) (objections []Objection) {
	for _, m := range set {
		server, _ := controlplane.Find(m.Pod, apiServer)
		file := server.Get("egress-selector-config-file")
		var config egressConfig
		if file == "" || read.Decode(m, server.Container, file, &config) != nil {
			continue
		}
		for i, selection := range config.EgressSelections {
			if socket := selection.Connection.Transport.UDS.UDSName; !mayHaveSocket(m.Pod, server.Container, socket) {
				objection := EgressSocket.Object(fmt.Sprintf(egressReason, i), m)
				objections = append(objections, objection.attribute(m.String(), harm{component: apiServer, detail: socket}))
			}
		}
	}
	return objections
}

// mayHaveSocket reports whether another program may listen at a socket name of a container.
func mayHaveSocket(pod *corev1.Pod, container corev1.Container, socket string) bool {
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
		return mount != nil && mayBeWrittenByOthers(pod, mount.Name, container.Name)
	})
}

// mayBeWrittenByOthers reports whether a program outside a container may create files in a volume.
func mayBeWrittenByOthers(pod *corev1.Pod, volumeName, containerName string) bool {
	for _, volume := range pod.Spec.Volumes {
		if volume.Name == volumeName && volume.HostPath != nil {
			return !paths.IsWithin(volume.HostPath.Path, configmap.Root)
		}
	}
	return slices.ContainsFunc(controlplane.LongRunningContainers(pod.Spec), func(other corev1.Container) bool {
		isSameVolume := func(mount corev1.VolumeMount) bool { return mount.Name == volumeName }
		return other.Name != containerName && slices.ContainsFunc(other.VolumeMounts, isSameVolume)
	})
}
