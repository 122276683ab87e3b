package kubelet

import (
	"path/filepath"
	"strings"

	"sigs.k8s.io/yaml"
)

// KubeconfigPath returns the --kubeconfig of the running kubelet, or an empty string if it is unknown. The flag is read
// on every call, because the kubelet may start after perch.
func (c *Client) KubeconfigPath() string {
	process, err := c.FindProcess()
	if err != nil {
		return ""
	}
	instance, err := readInstance(process.PID)
	if err != nil {
		return ""
	}
	return kubeconfigFlag(instance)
}

// kubeconfigFlag returns the absolute path in --kubeconfig. A systemd drop-in may repeat the flag; as in the kubelet,
// the last value wins.
func kubeconfigFlag(instance Instance) string {
	file := ""
	for i, arg := range instance.Arguments {
		if value, ok := strings.CutPrefix(arg, "--kubeconfig="); ok {
			file = value
		} else if arg == "--kubeconfig" && i+1 < len(instance.Arguments) {
			file = instance.Arguments[i+1]
		}
	}
	if file != "" && !filepath.IsAbs(file) {
		file = filepath.Join(instance.WorkingDir, file)
	}
	return file
}

// ServerFromKubeconfig returns the server URL of a kubeconfig's current context, or an empty string if there is none
// or if the kubelet reaches it through a proxy, so that a direct request would prove nothing.
func ServerFromKubeconfig(kubeconfig []byte) string {
	var file struct {
		CurrentContext string `json:"current-context"`
		Contexts       []struct {
			Name    string
			Context struct{ Cluster string }
		}
		Clusters []struct {
			Name    string
			Cluster struct {
				Server   string
				ProxyURL string `json:"proxy-url"`
			}
		}
	}
	if yaml.Unmarshal(kubeconfig, &file) != nil {
		return ""
	}
	for _, entry := range file.Contexts {
		for _, cluster := range file.Clusters {
			isCurrent := entry.Name == file.CurrentContext && cluster.Name == entry.Context.Cluster
			if isCurrent && cluster.Cluster.ProxyURL == "" {
				return strings.TrimSuffix(cluster.Cluster.Server, "/")
			}
		}
	}
	return ""
}
