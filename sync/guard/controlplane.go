package guard

import (
	"slices"
	"strings"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// lastControlPlanePod keeps a node from losing its control plane by a slip, such as a lost selector or a lost line of a kustomization. It also guards
// the API server by itself: once the last node of a fleet has lost that, no node gets a rollout slot, and no fix arrives.
func lastControlPlanePod(c Change) []Objection {
	for _, kind := range []struct {
		name       string
		components []string
	}{{"control-plane Pod", []string{etcd, apiServer, controllerManager, scheduler}}, {"API server", []string{apiServer}}} {
		lost := podsOf(c.Before, kind.components)
		if len(lost) == 0 || len(podsOf(c.After, kind.components)) > 0 {
			continue
		}
		// The Of text is a released identifier. Do not change it.
		return []Objection{{
			Guard:    nodeselect.LastControlPlanePod,
			Of:       strings.Join(releasesOf(c.Before, kind.components), ", "),
			FormerOf: strings.Join(lost, ", "),
			Reason:   "this would leave no " + kind.name + " on a node that runs one; look at perch.yaml's selectors, this node's labels and the overlay's resources",
		}}
	}
	return nil
}

// podsOf names the Pods of a set that run one of the components.
func podsOf(set render.Manifests, components []string) []string {
	var names []string
	for _, p := range parts(set, components...) {
		names = append(names, p.name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// releasesOf is podsOf with the release of each component, so that an override expires with the next upgrade.
func releasesOf(set render.Manifests, components []string) []string {
	var names []string
	for _, p := range parts(set, components...) {
		names = append(names, p.nameAndRelease())
	}
	slices.Sort(names)
	return slices.Compact(names)
}
