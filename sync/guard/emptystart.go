package guard

import (
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// This file keeps API servers from listing an etcd member that starts an empty cluster if it loses its data; see
// controlplane.CheckEmptyStart.

// checkSharedMember objects if the API server of a node would list several members, of which the node's own can start empty.
func checkSharedMember(before, after render.Manifests) []Objection {
	if len(findInstances(before, etcd)) == 0 || len(findEmptyStarts(before, listSharedEndpoints(before), apiServer)) > 0 {
		return nil
	}
	return findEmptyStarts(after, listSharedEndpoints(after), apiServer)
}

// CheckEtcdHost objects if a member on a host without an API server becomes able to start empty. The objection holds only if
// the member has peers, which the manifests of that host do not show.
func CheckEtcdHost(c Change) []Objection {
	if !controlplane.IsEtcdHost(withoutStandIns(c.After).ListPods()) {
		return nil
	}
	find := func(set render.Manifests, _ FileReader) []Objection {
		return findEmptyStarts(set, ListEmptyStartURLs(set), etcd)
	}
	return c.selectIntroduced(func(before render.Manifests) []Objection { return c.findNewSettings(before, find) })
}

// CheckOtherMembers objects if an API server would begin to list several members, of which one on another node can start empty.
// That node may not have seen the commit yet, so the objection only delays it. readOthers is called only for such a change.
func CheckOtherMembers(c Change, readOthers func() []ClusterNode) []Objection {
	endpoints := listSharedEndpoints(c.After)
	return c.selectIntroduced(func(before render.Manifests) (objections []Objection) {
		if len(endpoints) == 0 || len(listSharedEndpoints(before)) > 0 {
			return nil
		}
		for _, node := range readOthers() {
			if node.isDependable() && controlplane.MayLeadTo(endpoints, node.Published.EmptyStartURLs) {
				reason := fmt.Sprintf("the etcd member of %s starts an empty cluster if it loses its data, and this API server would lose "+
					"writes to it; give it %s, unless this commit does", node.Name, controlplane.ExistingClusterArgument)
				objections = append(objections, EmptyEtcdMember.Object(reason).attribute("", harm{component: apiServer}))
			}
		}
		return objections
	})
}

// ListEmptyStartURLs returns the advertised client URLs of the members among some manifests that can start empty.
func ListEmptyStartURLs(set render.Manifests) (urls []string) {
	for _, m := range withoutStandIns(set) {
		if member, isMember := controlplane.Find(m.Pod, etcd); isMember && member.StartsEmptyCluster() {
			urls = slices.Concat(urls, member.List("advertise-client-urls"))
		}
	}
	return urls
}

// findEmptyStarts objects to each member that can start empty at one of the endpoints. The objections are attributed to a component.
func findEmptyStarts(set render.Manifests, endpoints []string, component string) (objections []Objection) {
	for _, m := range withoutStandIns(set) {
		if problem := controlplane.CheckEmptyStart(m.Pod, endpoints); problem != nil {
			objection := EmptyEtcdMember.Object(problem.Message + "; " + problem.Fix)
			objections = append(objections, objection.attribute(m.String(), harm{component: component}))
		}
	}
	return objections
}

func listSharedEndpoints(set render.Manifests) []string {
	return controlplane.ListSharedEndpoints(withoutStandIns(set).ListPods())
}
