package health

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"sigs.k8s.io/yaml"
)

// kubeletsAPIServer returns nil if the API server in the kubelet's kubeconfig is ready, or is not known. That is usually a load balancer, not this
// node's API server. No credential is sent, and only the status code is used.
func (n *Node) kubeletsAPIServer(ctx context.Context) error {
	data, err := os.ReadFile(n.kubeconfig())
	if err != nil {
		return nil //nolint:nilerr // a kubelet without one has no API server
	}
	return apiServerReady(ctx, serverOf(data))
}

// kubeconfigOfKubelet reads the flag of the kubelet that runs: it may have been started after perch.
func (n *Node) kubeconfigOfKubelet() string {
	running, err := n.kubelet()
	if err != nil {
		return ""
	}
	kubelet, err := started(running.PID)
	if err != nil {
		return ""
	}
	return kubeconfigOf(kubelet)
}

// kubeconfigOf returns the last value of --kubeconfig, as the kubelet reads it: a drop-in of its unit may repeat the flag.
func kubeconfigOf(kubelet Started) string {
	file := ""
	for i, word := range kubelet.Arguments {
		if value, given := strings.CutPrefix(word, "--kubeconfig="); given {
			file = value
		} else if word == "--kubeconfig" && i+1 < len(kubelet.Arguments) {
			file = kubelet.Arguments[i+1]
		}
	}
	if file != "" && !filepath.IsAbs(file) {
		file = filepath.Join(kubelet.Folder, file)
	}
	return file
}

// serverOf returns the URL that a kubeconfig leads to, empty if it leads nowhere.
func serverOf(kubeconfig []byte) string {
	var file struct {
		Current  string `json:"current-context"`
		Contexts []struct {
			Name    string
			Context struct{ Cluster string }
		}
		Clusters []struct {
			Name    string
			Cluster struct{ Server string }
		}
	}
	if yaml.Unmarshal(kubeconfig, &file) != nil {
		return ""
	}
	for _, context := range file.Contexts {
		for _, cluster := range file.Clusters {
			if context.Name == file.Current && cluster.Name == context.Context.Cluster {
				return strings.TrimSuffix(cluster.Cluster.Server, "/")
			}
		}
	}
	return ""
}
