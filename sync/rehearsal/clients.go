package rehearsal

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/strictyaml"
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
	if err != nil || strictyaml.UnmarshalLenient(data, &config) != nil {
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

// listWorkingClients returns the digests of the clients that have passed their check in a result. A check proves nothing
// about the key pairs that a temporary Pod does not get, so those are read as for an installed Pod.
func (r *Rehearser) listWorkingClients(change Change, result Result) (digests []string) {
	for _, probe := range []check{controllersCheck, schedulingCheck} {
		hasPassed := slices.ContainsFunc(result.Checks, func(c CheckResult) bool {
			return c.Name == probe.name && c.Verdict == temppod.Passed
		})
		if !hasPassed {
			continue
		}
		client, _ := r.findClient(change, probe.client)
		// Another program in the same Pod may be the one that cannot start.
		isOnlyProgram := len(temppod.ListComponents(client.Manifest.Pod)) == 1
		if isOnlyProgram && r.checkReplacedFiles(client.Manifest) == nil {
			digests = append(digests, client.Manifest.Digest)
		}
	}
	return digests
}

// HasWorkingClient reports whether the controller manager or scheduler with a digest has worked with the new API server.
func (r Results) HasWorkingClient(digest string) bool {
	return slices.ContainsFunc(r, func(result Result) bool { return slices.Contains(result.WorkingClients, digest) })
}
