package kubelet

import (
	"path/filepath"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeconfig"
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
	for _, flag := range controlplane.ParseFlags(instance.Arguments) {
		if flag.Name == "kubeconfig" && flag.HasValue {
			file = flag.Value
		}
	}
	if file != "" && !filepath.IsAbs(file) {
		file = filepath.Join(instance.WorkingDir, file)
	}
	return file
}

// ServerFromKubeconfig returns the server URL of a kubeconfig's current context, or an empty string if there is none
// or if the kubelet reaches it through a proxy, so that a direct request would prove nothing.
func ServerFromKubeconfig(data []byte) string {
	config, err := kubeconfig.Parse(data)
	if err != nil {
		return ""
	}
	cluster, _, err := config.Current()
	if err != nil || cluster.ProxyURL != "" {
		return ""
	}
	return strings.TrimSuffix(cluster.Server, "/")
}
