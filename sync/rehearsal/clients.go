package rehearsal

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/temppod"
)

// findClient returns the controller manager or scheduler that the checks use. A node may have further ones for special
// purposes, which need RBAC rules of the real cluster. If the default one has lost its role, the checks must still find that.
func (r *Rehearser) findClient(change Change, name string) (temppod.Component, bool) {
	clients := listComponents(change.Resulting, name)
	if len(clients) == 0 {
		return temppod.Component{}, false
	}
	i := slices.IndexFunc(clients, r.isDefaultClient)
	for _, current := range listComponents(change.Installed, name) {
		if i < 0 && r.isDefaultClient(current) {
			i = slices.IndexFunc(clients, func(next temppod.Component) bool { return next.Manifest.String() == current.Manifest.String() })
		}
	}
	return clients[max(0, i)], true
}

// isDefaultClient reports whether a controller manager or scheduler is known to serve ordinary Pods.
func (r *Rehearser) isDefaultClient(client temppod.Component) bool {
	if client.Name == controlplane.ControllerManager {
		controllers := strings.Join(client.Values("controllers"), ",")
		return controllers == "" || strings.Contains(controllers, "*")
	}
	if client.Get("config") == "" {
		return true
	}
	type profile struct{ SchedulerName string }
	var config struct{ Profiles []profile }
	data, err := r.RealVolumes.ReadMountedFile(client.Manifest, client.Container, client.Get("config"))
	if err != nil || yaml.Unmarshal(data, &config) != nil {
		return false
	}
	return len(config.Profiles) == 0 || slices.ContainsFunc(config.Profiles, func(p profile) bool {
		return p.SchedulerName == "" || p.SchedulerName == corev1.DefaultSchedulerName
	})
}

// listComponents returns all instances of a component.
func listComponents(manifests render.Manifests, name string) (found []temppod.Component) {
	for _, m := range manifests {
		if component, exists := controlplane.Find(m.Pod, name); exists {
			found = append(found, temppod.Component{Component: component, Manifest: m})
		}
	}
	return found
}
