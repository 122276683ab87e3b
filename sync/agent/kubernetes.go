package agent

import (
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/status"
)

// fleetStatus returns the node's status with the versions that other nodes need. They come from the manifest directory,
// which includes manual upgrades and unmanaged Pods.
func (a *Agent) fleetStatus() status.Node {
	current := a.Status()
	if scan, err := a.Rollout.Dir.Scan(); err == nil {
		current.Kubernetes = guard.DescribeKubernetes(scan.Pods())
		commit, _ := a.Poller.latest()
		current.Versions = a.Rollout.SkewChecker().PublishedVersions(scan.Pods(), commit.Revision.Manifests)
	}
	return current
}
