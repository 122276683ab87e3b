package health

import (
	"cmp"
	"context"
	"os"
	"strings"
	"sync/atomic"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// connection gives all checks their access to the kubelet and the container runtime.
type connection struct {
	config Config
	client *kubelet.Client

	// kubeconfigPath returns the path of the kubelet's kubeconfig, or an empty string. Tests replace it.
	kubeconfigPath func() string
	// kubeletVersion returns the version of the running kubelet. Tests replace it.
	kubeletVersion func(context.Context) (string, error)

	// nodeName holds the node name from the kubelet's Pods as a string. It overrides the configured name.
	nodeName atomic.Value
}

// staticPodName returns the name that the kubelet gives to a static Pod (pkg/kubelet/config/common.go,
// generatePodName).
func (c *connection) staticPodName(manifest render.Manifest) string {
	observedName, _ := c.nodeName.Load().(string)
	return manifest.Name + "-" + strings.ToLower(cmp.Or(observedName, c.config.NodeName))
}

// kubeletAPIServerURL returns the URL of the API server in the kubelet's kubeconfig, or an empty string if it is
// unknown. That address is usually a load balancer rather than this node's API server.
func (c *connection) kubeletAPIServerURL() string {
	data, err := os.ReadFile(c.kubeconfigPath())
	if err != nil {
		return ""
	}
	return kubelet.ServerFromKubeconfig(data)
}

// filterSandboxes returns the sandboxes with the namespace and name of a manifest's Pod, regardless of its version.
func (c *connection) filterSandboxes(manifest render.Manifest, sandboxes []*criv1.PodSandbox) []*criv1.PodSandbox {
	var found []*criv1.PodSandbox
	for _, sandbox := range sandboxes {
		if sandbox.Labels[kubelet.LabelPodNamespace] == manifest.Namespace && sandbox.Labels[kubelet.LabelPodName] == c.staticPodName(manifest) {
			found = append(found, sandbox)
		}
	}
	return found
}
