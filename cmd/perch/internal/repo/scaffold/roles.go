package scaffold

import (
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// IsEtcdHost reports whether a node with these Pods runs etcd, but no API server.
func IsEtcdHost(set render.Manifests) bool {
	return hasComponent(set, controlplane.Etcd) && !hasComponent(set, controlplane.APIServer)
}

func hasComponent(set render.Manifests, name string) bool {
	_, _, found := controlplane.FindAmong(RunningPods(set), name)
	return found
}

// listRolePods returns the Pods that determine a node's role: its API server, or else its etcd. A worker has none.
func listRolePods(set render.Manifests) render.Manifests {
	name := controlplane.APIServer
	if IsEtcdHost(set) {
		name = controlplane.Etcd
	}
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool { return !hasComponent(render.Manifests{m}, name) })
}

// addRoleBase generates a base if the node is new, and no overlay that it could share has the Pods of its role.
func (i *importer) addRoleBase(fleet nodeselect.Fleet) error {
	rolePods := listRolePods(i.running)
	if len(rolePods) == 0 || findHome(i.tree, fleet, i.node, i.running) != "" {
		return nil
	}
	selected := selectOverlays(fleet, i.node)
	provided := readSources(i.tree, selected...)
	if provided.countPodsIn(rolePods) > 0 || findParent(i.tree, fleet, selected, rolePods) != "" {
		return nil
	}
	dir := baseDir
	switch {
	case IsEtcdHost(i.running):
		dir = EtcdBaseDir
	case i.hasFile(baseDir) && !hasComponent(i.running, controlplane.Etcd):
		dir = serverBaseDir
	}
	if i.hasFile(dir) {
		return nil // The directory has another purpose, so the Pods go to the node's own overlay.
	}
	return i.generateBase(dir, i.node.Name, slices.DeleteFunc(slices.Clone(i.running), func(m render.Manifest) bool {
		_, isProvided := provided.findPod(m)
		return isProvided
	}))
}
