package guard

import (
	"fmt"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/standin"
)

// The role system:kube-scheduler permits only the Lease kube-scheduler
// (k8s.io/kubernetes/plugin/pkg/auth/authorizer/rbac/bootstrappolicy).
const leaseReason = "this scheduler and the one in Pod %s use the same Lease, so only one of them works at a time, " +
	"and Pods that need the other stay Pending; give the additional scheduler its own schedulerName and " +
	"--leader-elect-resource-name, and a Role that lets it create, get and update that Lease"

// findSharedSchedulerLeases objects to two schedulers that elect one leader. The Lease does not depend on their profiles
// (k8s.io/kubernetes/pkg/scheduler/apis/config/v1, SetDefaults_KubeSchedulerConfiguration).
func findSharedSchedulerLeases(set render.Manifests, read FileReader) (objections []Objection) {
	holders := map[string]string{}
	for _, m := range set {
		lease := findSchedulerLease(m, read)
		if lease == "" {
			continue
		}
		if other, isTaken := holders[lease]; isTaken {
			objection := SchedulerLease.Object(fmt.Sprintf(leaseReason, other), m, other)
			objections = append(objections, objection.attribute(m.String(), harm{component: scheduler, detail: lease}))
		} else {
			holders[lease] = m.String()
		}
	}
	return objections
}

// findSchedulerLease returns the namespace/name of a scheduler's Lease. It is empty if there is none or it is unknown, and
// for a stand-in, which runs only in place of another Pod.
func findSchedulerLease(m render.Manifest, read FileReader) string {
	component, isFound := controlplane.Find(m.Pod, scheduler)
	if !isFound || component.IncompleteReason != "" || standin.IsStandIn(m.Pod) {
		return ""
	}
	election, err := controlplane.ParseElection(component, func(file string) ([]byte, error) {
		return read(m, component.Container, file)
	})
	lease := election.Namespace + "/" + election.Name
	if err != nil || !controlplane.IsResolved(lease) || !controlplane.IsResolved(component.Get("leader-elect")) {
		return ""
	}
	return lease
}
