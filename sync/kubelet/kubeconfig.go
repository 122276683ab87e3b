package kubelet

import (
	"path/filepath"
	"strings"

	"sigs.k8s.io/yaml"
)

// KubeconfigPath reads the flag of the kubelet that runs: it may have been started after perch.
func (c *Client) KubeconfigPath() string {
	running, err := c.FindProcess()
	if err != nil {
		return ""
	}
	instance, err := started(running.PID)
	if err != nil {
		return ""
	}
	return kubeconfigOf(instance)
}

// kubeconfigOf returns the last value of --kubeconfig, as the kubelet reads it: a drop-in of its unit may repeat the flag.
func kubeconfigOf(instance Instance) string {
	file := ""
	for i, word := range instance.Arguments {
		if value, given := strings.CutPrefix(word, "--kubeconfig="); given {
			file = value
		} else if word == "--kubeconfig" && i+1 < len(instance.Arguments) {
			file = instance.Arguments[i+1]
		}
	}
	if file != "" && !filepath.IsAbs(file) {
		file = filepath.Join(instance.WorkingDir, file)
	}
	return file
}

// ServerFromKubeconfig returns the URL that a kubeconfig leads to, empty if it leads nowhere.
func ServerFromKubeconfig(kubeconfig []byte) string {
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
	for _, entry := range file.Contexts {
		for _, cluster := range file.Clusters {
			if entry.Name == file.Current && cluster.Name == entry.Context.Cluster {
				return strings.TrimSuffix(cluster.Cluster.Server, "/")
			}
		}
	}
	return ""
}
