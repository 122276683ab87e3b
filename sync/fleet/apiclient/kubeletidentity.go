package apiclient

import (
	"cmp"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/perch-gitops/perch/internal/secretfile"
)

const (
	// AgentUserPrefix and the node name form the user name of an agent.
	AgentUserPrefix = "perch:node:"
	// AgentGroup is the group of all agents.
	AgentGroup = "perch:nodes"
	// KubeletUserPrefix and the node name form the user name of a kubelet.
	KubeletUserPrefix = "system:node:"
)

// KubeletIdentity lets an agent use the kubelet's credential. kubeadm points the kubelet of a control-plane node at the
// local API server, which is down whenever perch changes it, so the agent also uses the other servers that it can find.
type KubeletIdentity struct {
	// RotatedCertificate is the file in which the kubelet rotates its client certificate and key. It is empty if
	// rotation is disabled.
	RotatedCertificate string
	// Servers lists the URLs of API servers from the agent configuration.
	Servers []string
	// ListPeers, if not nil, returns the URLs of the API servers on other control-plane nodes. It assumes the given port
	// for a peer whose port is unknown.
	ListPeers func(port string) []string
}

// siblingKubeconfigs are the files next to kubelet.conf in which kubeadm may have written the control-plane endpoint
// (cmd/kubeadm/app/phases/kubeconfig). The agent never uses their credentials.
var siblingKubeconfigs = []string{"admin.conf", "super-admin.conf", "bootstrap-kubelet.conf"}

// AsKubelet returns the access of a kubelet identity without its impersonation.
func (c Access) AsKubelet() Access {
	c.actsAsKubelet = true
	return c
}

// readKubeletIdentity returns the configuration that impersonates the agent's user with the kubelet's credential.
func readKubeletIdentity(c Access) (*rest.Config, error) {
	config, err := readKubeconfig(c)
	if err != nil {
		return nil, err
	}
	if config.CAFile == "" && len(config.CAData) == 0 {
		return nil, c.newKubeconfigError(errors.New("certificate-authority is not set, so API servers cannot be verified against the cluster's CA"))
	}
	if !c.actsAsKubelet {
		config.Impersonate = rest.ImpersonationConfig{UserName: AgentUserPrefix + c.Node, Groups: []string{AgentGroup}}
	}
	// A kubelet that rotates its certificate ignores the one in its kubeconfig, which may have expired long ago
	// (k8s.io/client-go/util/certificate, getCurrentCertificateOrBootstrap).
	if file := c.Kubelet.RotatedCertificate; isRegularFile(file) {
		config.CertFile = file
		config.KeyFile = file
		config.CertData = nil
		config.KeyData = nil
	}
	return config, nil
}

func isRegularFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// serverAddress is the URL of an API server and a description of where it was found.
type serverAddress struct{ url, source string }

// listServers returns the server of the kubeconfig, followed by the fallbacks of a kubelet identity. All sources are on
// the node's disk, so they are available while its API server is down.
func listServers(c Access, server string) []serverAddress {
	servers := []serverAddress{{strings.TrimRight(server, "/"), c.Kubeconfig}}
	if c.Kubelet == nil {
		return servers
	}
	add := func(source string, addresses ...string) {
		for _, address := range addresses {
			address = strings.TrimRight(address, "/")
			isKnown := slices.ContainsFunc(servers, func(s serverAddress) bool { return s.url == address })
			if isHTTPSURL(address) && !isKnown {
				servers = append(servers, serverAddress{address, source})
			}
		}
	}
	add("kubernetes.servers", c.Kubelet.Servers...)
	for _, path := range listSiblingKubeconfigs(c.Kubeconfig) {
		if sibling := readClusterEntry(path); sibling != nil {
			add(path, sibling.Server)
		}
	}
	if own, err := url.Parse(server); err == nil && c.Kubelet.ListPeers != nil {
		add("etcd member list", c.Kubelet.ListPeers(cmp.Or(own.Port(), "443"))...)
	}
	return servers
}

func listSiblingKubeconfigs(kubeconfig string) []string {
	var paths []string
	for _, name := range siblingKubeconfigs {
		paths = append(paths, filepath.Join(filepath.Dir(kubeconfig), name))
	}
	return paths
}

// readClusterEntry returns the server and CA of a kubeconfig's current context, or nil if the file is missing or
// unusable.
func readClusterEntry(path string) *api.Cluster {
	data, err := secretfile.ReadPublic(path)
	if err != nil {
		return nil
	}
	file, err := decodeKubeconfig(data, path)
	if err != nil || file.Contexts[file.CurrentContext] == nil {
		return nil
	}
	return file.Clusters[file.Contexts[file.CurrentContext].Cluster]
}
