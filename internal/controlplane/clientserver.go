package controlplane

import (
	"cmp"
	"net"
	"net/url"
	"os"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// maxClientFileBytes limits the size of a kubeconfig or scheduler configuration that is read.
const maxClientFileBytes = 1 << 20

// ReadClientServer returns the URL of the API server that a controller manager or scheduler uses, or an empty string if
// it cannot be determined. It reads the component's kubeconfig on the host.
func ReadClientServer(pod *corev1.Pod, client Component) string {
	if master := client.Get("master"); master != "" {
		return master
	}
	var config struct {
		ClientConnection struct{ Kubeconfig string }
	}
	readContainerFile(pod, client, client.Get("config"), &config)
	var kubeconfig struct {
		CurrentContext string `json:"current-context"`
		Contexts       []struct {
			Name    string
			Context struct{ Cluster string }
		}
		Clusters []struct {
			Name    string
			Cluster struct{ Server string }
		}
	}
	readContainerFile(pod, client, cmp.Or(config.ClientConnection.Kubeconfig, client.Get("kubeconfig")), &kubeconfig)
	for _, context := range kubeconfig.Contexts {
		for _, cluster := range kubeconfig.Clusters {
			if context.Name == kubeconfig.CurrentContext && cluster.Name == context.Context.Cluster {
				return cluster.Cluster.Server
			}
		}
	}
	return ""
}

// readContainerFile decodes a YAML file that a component mounts from the host. It leaves out unchanged if it cannot.
func readContainerFile(pod *corev1.Pod, c Component, file string, out any) {
	path, err := HostFile(pod, c.Container, file)
	if err != nil {
		return
	}
	// The path comes from Git, and may name a device or a pipe.
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() == 0 || info.Size() > maxClientFileBytes {
		return
	}
	if data, err := os.ReadFile(path); err == nil {
		_ = yaml.Unmarshal(data, out)
	}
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
