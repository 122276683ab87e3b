package guard

import (
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render"
)

// checkControlPlaneRemoval prevents a node from losing its control plane by accident, for example through a deleted
// selector or kustomization entry. It also protects the API server on its own: once the last API server of a fleet is
// gone, no node can acquire a rollout slot, so no fix can be applied.
func checkControlPlaneRemoval(c Change) []Objection {
	for _, kind := range []struct {
		name       string
		components []string
	}{{"control-plane Pod", []string{etcd, apiServer, controllerManager, scheduler}}, {"API server", []string{apiServer}}} {
		lost := podNames(c.Before, kind.components)
		if len(lost) == 0 || len(podNames(c.After, kind.components)) > 0 {
			continue
		}
		reason := "this change would remove the last " + kind.name + " from the node; " +
			"check the selectors in the fleet file, the node's labels and the overlay's resources"
		objection := LastControlPlanePod.Object(reason, strings.Join(podReleases(c.Before, kind.components), ", "))
		objection.FormerOf = strings.Join(lost, ", ")
		return []Objection{objection}
	}
	return checkClientRemoval(c)
}

// checkClientRemoval objects if a node with an API server loses its controller manager or its scheduler. Every node would
// confirm that, because the remaining Pods are healthy. The caller has made sure that the API server stays.
func checkClientRemoval(c Change) (objections []Objection) {
	servers := podNames(c.Before, []string{apiServer})
	// The released override for the removal of etcd must remain sufficient.
	if c.IsRemedy || c.IsDriftRepair || len(servers) == 0 || len(checkEtcdInUse(c)) > 0 {
		return nil
	}
	for _, client := range []string{controllerManager, scheduler} {
		lost := podNames(c.Before, []string{client})
		// A Pod that keeps its name may run a build of the program that perch does not recognize.
		keepsPod := slices.ContainsFunc(c.After, func(m render.Manifest) bool { return slices.Contains(lost, m.String()) })
		if len(lost) == 0 || keepsPod || len(findInstances(c.After, client)) > 0 {
			continue
		}
		reason := "this change would leave the API server on this node without a " + client + ", and no Pod would fail " +
			"if every node lost it; check the overlay's resources"
		releases := strings.Join(podReleases(c.Before, []string{client}), ", ")
		objections = append(objections, LastControlPlaneClient.Object(reason, releases, strings.Join(servers, ", ")))
	}
	return objections
}

// podNames returns the sorted names of the Pods that run any of the components.
func podNames(set render.Manifests, components []string) []string {
	names := lists.Map(findInstances(set, components...), func(p instance) string { return p.name })
	slices.Sort(names)
	return slices.Compact(names)
}

// podReleases is like podNames but appends each component's release, so that an override expires with the next upgrade.
func podReleases(set render.Manifests, components []string) []string {
	names := lists.Map(findInstances(set, components...), instance.nameAndRelease)
	slices.Sort(names)
	return slices.Compact(names)
}
