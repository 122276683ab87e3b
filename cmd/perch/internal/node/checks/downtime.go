package checks

import (
	"cmp"
	"context"
	"fmt"

	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/internal/controlplane"
)

// checkDowntime suggests the settings that shorten future restarts. It evaluates the repository's manifests if they are
// available, because that is where a flag is added.
func checkDowntime(_ context.Context, n *Node) Result {
	manifests := n.installed
	if n.revision != nil {
		manifests = n.revision.Manifests
	}
	apiServers := filterByComponent(manifests, controlplane.APIServer)
	if len(apiServers) == 0 {
		return skip("this node runs no API server")
	}
	var problems []Result
	for _, d := range explain.FindReducibleDowntimes(apiServers) {
		problems = append(problems, warn(fmt.Sprintf("%s takes up to %d s to shut down", d.Server, d.Seconds),
			fmt.Sprintf("add %s to %s in the repository", d.SuggestedFlag, d.Server)))
	}
	canInterrupt := *cmp.Or(n.Config.Runtime.InterruptAPIServer, n.Config.Health.Rehearse)
	if len(filterByComponent(manifests, controlplane.Etcd)) > 0 && !canInterrupt {
		problems = append(problems, warn("when the etcd Pod is replaced, the kubelet first waits for a request to the API server to time out",
			"keep the defaults of runtime.interruptAPIServer and health.rehearse in "+n.options.ConfigPath+" to let perch kill the API server at that point"))
	}
	return combine(problems, pass("no setting would shorten restarts"))
}
