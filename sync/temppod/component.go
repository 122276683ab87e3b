package temppod

import (
	"cmp"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// Component is a control plane component with the manifest that contains it.
type Component struct {
	controlplane.Component
	Manifest render.Manifest
}

// FindComponent returns the first component with the given name.
func FindComponent(manifests render.Manifests, name string) (Component, bool) {
	for _, m := range manifests {
		if found, ok := controlplane.Find(m.Pod, name); ok {
			return Component{Component: found, Manifest: m}, true
		}
	}
	return Component{}, false
}

// ListComponents returns the components of a Pod that can be rehearsed. Each cloud provider builds its own controller
// manager, so the effect of --version on it is unknown.
func ListComponents(pod *corev1.Pod) []controlplane.Component {
	return slices.DeleteFunc(controlplane.Detect(pod), func(c controlplane.Component) bool {
		return c.Name == controlplane.CloudControllerManager
	})
}

// EtcdPrefix returns the beginning of an API server's keys in etcd (k8s.io/apiserver/pkg/storage/etcd3, New).
func EtcdPrefix(server controlplane.Component) string {
	return strings.TrimSuffix(path.Join("/", cmp.Or(server.Get("etcd-prefix"), "/registry")), "/") + "/"
}
