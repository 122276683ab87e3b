package upgrade

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/sanitize"
)

// kubeadmKubeconfigs holds the names of the kubeconfigs that kubeadm points at the API server of their own node. See
// getKubeConfigSpecsBase in k8s.io/kubernetes/cmd/kubeadm/app/phases/kubeconfig.
var kubeadmKubeconfigs = []string{"controller-manager.conf", "scheduler.conf"}

// explainAPIServersFirst returns the reason why API servers need steps of their own, or "" if they do not. A client
// must not be newer than any API server that it can reach (https://kubernetes.io/releases/version-skew-policy/).
func (p *planner) explainAPIServersFirst() string {
	if p.APIServersFirst != nil {
		if *p.APIServersFirst {
			return "The API servers go first, as requested."
		}
		return ""
	}
	for _, client := range findInstances(p.fleet, controlplane.ControllerManager, controlplane.Scheduler) {
		server, isKubeadm := findServerURL(client)
		switch {
		case isKubeadm:
		case server == "":
			return fmt.Sprintf("The API servers go first, because the repository does not show which one %s uses. "+
				"If it is the one on its own node, pass --api-servers-first=false.", client.Name)
		case !p.isLocalAPIServer(client.recipient, server):
			return fmt.Sprintf("The API servers go first, because %s connects to %s, which may be a load balancer.", client.Name, describeServer(server))
		}
	}
	return ""
}

// findServerURL returns the URL to which a client connects, or "" if the repository does not contain it. isKubeadm is
// true if the client uses a kubeconfig that kubeadm has written on the node.
func findServerURL(client instance) (server string, isKubeadm bool) {
	server, kubeconfig := controlplane.FindClientServer(client.Component, func(file string) []byte {
		data, _ := readMountedFile(client, file)
		return data
	})
	if _, isInRepository := readMountedFile(client, kubeconfig); isInRepository || server != "" {
		return server, false
	}
	onHost, err := controlplane.HostFile(client.manifest.Pod, client.Container, kubeconfig)
	return "", err == nil && slices.Contains(kubeadmKubeconfigs, path.Base(onHost))
}

// readMountedFile returns the content of a file that comes from a ConfigMap or Secret. It is empty if it is encrypted.
func readMountedFile(i instance, file string) (data []byte, isInRepository bool) {
	onHost, err := controlplane.HostFile(i.manifest.Pod, i.Container, file)
	if err != nil {
		return nil, false
	}
	for _, volume := range i.manifest.Volumes {
		for _, f := range volume.Files {
			if path.Join(volume.Path(), f.Path) == onHost {
				return f.Data, true
			}
		}
	}
	return nil, false
}

// isLocalAPIServer reports whether a URL names the recipient's own API server. The port matters, because a load balancer
// often listens on the loopback address of each node.
func (p *planner) isLocalAPIServer(recipient, server string) bool {
	u, err := parseServerURL(server)
	if err != nil {
		return false
	}
	host := u.Hostname()
	isLoopback := host == "localhost" || net.ParseIP(host).IsLoopback()
	return slices.ContainsFunc(findInstances(p.fleet, controlplane.APIServer), func(i instance) bool {
		hasAddress := isLoopback || host == i.Get("advertise-address")
		hasPort := cmp.Or(u.Port(), "443") == cmp.Or(i.Get("secure-port"), "6443")
		return i.recipient == recipient && hasAddress && hasPort
	})
}

// parseServerURL parses the address of an API server, which may omit the scheme.
func parseServerURL(server string) (*url.URL, error) {
	if !strings.Contains(server, "://") {
		server = "https://" + server
	}
	return url.Parse(server)
}

// describeServer returns only the host and port of a URL, because the URL may come from a Secret.
func describeServer(server string) string {
	if u, err := parseServerURL(sanitize.URL(server, "")); err == nil && u.Host != "" {
		return u.Host
	}
	return "another address"
}
