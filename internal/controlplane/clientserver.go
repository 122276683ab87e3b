package controlplane

import (
	"cmp"
	"net"
	"net/url"
	"os"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/kubeconfig"
)

// maxClientFileBytes limits the size of a kubeconfig or scheduler configuration that is read.
const maxClientFileBytes = 1 << 20

// ReadClientServer returns the URL of the API server that a controller manager or scheduler uses, or an empty string if
// it cannot be determined. It reads the component's kubeconfig on the host.
func ReadClientServer(pod *corev1.Pod, client Component) string {
	server, _ := FindClientServer(client, func(file string) []byte { return readContainerFile(pod, client, file) })
	return server
}

// FindClientServer is like ReadClientServer, but gets the files of the container from readFile, which returns nil for an
// unknown one. It also returns the path of the kubeconfig, unless a flag names the server.
func FindClientServer(client Component, readFile func(file string) []byte) (server, kubeconfigFile string) {
	if master := client.Get("master"); master != "" {
		return master, ""
	}
	settings, err := readClientConfig(client, func(file string) ([]byte, error) { return readFile(file), nil })
	if err != nil {
		return "", ""
	}
	kubeconfigFile = settings.ClientConnection.Kubeconfig
	config, err := kubeconfig.Parse(readFile(kubeconfigFile))
	if err != nil {
		return "", kubeconfigFile
	}
	cluster, _, err := config.Current()
	if err != nil {
		return "", kubeconfigFile
	}
	return cluster.Server, kubeconfigFile
}

// readContainerFile returns the content of a file that a component mounts from the host, or nil if it is unreadable.
func readContainerFile(pod *corev1.Pod, c Component, file string) []byte {
	path, err := HostFile(pod, c.Container, file)
	if err != nil {
		return nil
	}
	// The path comes from Git, and may name a device or a pipe.
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() == 0 || info.Size() > maxClientFileBytes {
		return nil
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	return data
}

// IsRemoteServer reports whether a URL is known to lead somewhere other than to the API server of the same node, such as
// to a load balancer. A balancer on the node itself has another port.
func IsRemoteServer(address string, local Component, nodeName string) bool {
	server, err := url.Parse(address)
	if err != nil || server.Host == "" {
		return false
	}
	if port := cmp.Or(local.Get("secure-port"), "6443"); IsResolved(port) && port != cmp.Or(server.Port(), "443") {
		return true
	}
	host := server.Hostname()
	ip := net.ParseIP(host)
	advertised := local.Get("advertise-address")
	switch {
	case ip == nil:
		return !strings.EqualFold(host, "localhost") && !strings.EqualFold(host, nodeName)
	case ip.IsLoopback(), ip.Equal(net.ParseIP(advertised)), ip.Equal(net.ParseIP(local.Get("bind-address"))):
		return false
	default:
		// Without an advertised address, any address may be the node's own.
		return net.ParseIP(advertised) != nil
	}
}

// FindAPIClient returns the controller manager or scheduler that a Pod runs.
func FindAPIClient(pod *corev1.Pod) (Component, bool) {
	for _, component := range Detect(pod) {
		if IsAPIClient(component.Name) {
			return component, true
		}
	}
	return Component{}, false
}
