package scaffold

import (
	"maps"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render"
)

// ForcedClusterFlag is the item by which Omissions lists etcd's --force-new-cluster. No advice may restore that flag.
const ForcedClusterFlag = controlplane.Etcd + " --force-new-cluster"

// Difference is a part of a Pod that only some of the nodes with that Pod have.
type Difference struct {
	// Part names a flag, a volume, an environment variable or a container, but no value, because that may be secret.
	Part          string
	With, Without []string
}

// podPart is a part of a Pod, with the manifest or the container that it belongs to.
type podPart struct{ owner, name string }

// FindDifferences compares the Pods of all nodes, which it takes by node name. The result is sorted, so no node sets the
// standard for the others.
func FindDifferences(nodes map[string]render.Manifests) (differences []Difference) {
	owners := map[string][]string{}
	holders := map[podPart][]string{}
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		for owner, names := range listParts(nodes[node]) {
			owners[owner] = append(owners[owner], node)
			for _, name := range names {
				holders[podPart{owner, name}] = append(holders[podPart{owner, name}], node)
			}
		}
	}
	for part, with := range holders {
		// kubeadm gives the state only to the members that join.
		isExpected := part.name == ForcedClusterFlag || part.name == controlplane.Etcd+" "+initialClusterStateFlag
		if len(with) < len(owners[part.owner]) && !isExpected {
			differences = append(differences, Difference{Part: part.name, With: with, Without: withoutItems(owners[part.owner], with)})
		}
	}
	slices.SortFunc(differences, func(a, b Difference) int {
		return slices.Compare(append([]string{a.Part}, a.With...), append([]string{b.Part}, b.With...))
	})
	return differences
}

// listParts returns the names of the parts of each manifest and of each container.
func listParts(set render.Manifests) map[string][]string {
	parts := map[string][]string{}
	for _, m := range set {
		var ofPod []string
		for _, volume := range m.Pod.Spec.Volumes {
			ofPod = append(ofPod, m.Name+" volume "+volume.Name)
		}
		for _, container := range allContainers(m.Pod) {
			ofPod = append(ofPod, m.Name+" container "+container.Name)
			var ofContainer []string
			for flag := range flagValues(container) {
				ofContainer = append(ofContainer, nameProgram(m, container)+" --"+flag)
			}
			for _, variable := range container.Env {
				ofContainer = lists.AppendUnique(ofContainer, m.Name+" variable "+variable.Name)
			}
			parts[m.File+"/"+container.Name] = ofContainer
		}
		parts[m.File] = ofPod
	}
	return parts
}
