package pitfalls

import (
	"fmt"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/standin"
)

// The role system:kube-scheduler permits only the Lease kube-scheduler
// (k8s.io/kubernetes/plugin/pkg/auth/authorizer/rbac/bootstrappolicy).
const leaseWarning = "this scheduler and the one in Pod %s use the same Lease, so only one of them works at a time, " +
	"and Pods that need the other stay Pending; give the additional scheduler its own schedulerName and " +
	"--leader-elect-resource-name, and a Role that lets it create, get and update that Lease"

// checkSchedulerLease warns about two schedulers that elect one leader. The Lease does not depend on their profiles
// (k8s.io/kubernetes/pkg/scheduler/apis/config/v1, SetDefaults_KubeSchedulerConfiguration).
func checkSchedulerLease(s subject) []string {
	lease := findSchedulerLease(s.Manifest, s.read)
	if lease == "" {
		return nil
	}
	for _, other := range s.earlier {
		if findSchedulerLease(other, s.read) == lease {
			return []string{fmt.Sprintf(leaseWarning, other)}
		}
	}
	return nil
}

// findSchedulerLease returns the namespace/name of a scheduler's Lease. It is empty if there is none or it is unknown, and
// for a stand-in, which runs only in place of another Pod.
func findSchedulerLease(m render.Manifest, read FileReader) string {
	scheduler, isFound := controlplane.Find(m.Pod, controlplane.Scheduler)
	if !isFound || scheduler.IncompleteReason != "" || standin.IsStandIn(m.Pod) {
		return ""
	}
	election, err := controlplane.ParseElection(scheduler, func(file string) ([]byte, error) {
		return read(m, scheduler.Container, file)
	})
	lease := election.Namespace + "/" + election.Name
	if err != nil || !controlplane.IsResolved(lease) || !controlplane.IsResolved(scheduler.Get("leader-elect")) {
		return ""
	}
	return lease
}
