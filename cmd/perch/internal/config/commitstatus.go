package config

import "fmt"

// validateCommitStatuses requires a cluster name wherever a node reports for its whole cluster. There is no default,
// because clusters that shared it would overwrite each other's statuses.
func (c AgentConfiguration) validateCommitStatuses(report problemReporter) {
	if c.Kubernetes.Coordination != CoordinationRequired {
		return
	}
	for i, target := range c.Notifications {
		if target.IsCommitStatus() && target.Cluster == "" {
			report(fmt.Sprintf("notifications[%d].cluster", i), "is required because this node reports for its cluster; "+
				"set a name such as production, which must be the same on all nodes of this cluster and differ between clusters")
		}
	}
}
