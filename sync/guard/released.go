package guard

import (
	"fmt"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

// This file exists for nodes that run release 0.3.0, which publishes its versions, but does not refuse a downgrade.

// warnAboutRevertingAgents warns when a change finalizes an upgrade, and other nodes have yet to do so with an agent that
// lacks CheckDowngrade.
func (c ClusterChange) warnAboutRevertingAgents() []lifecycle.Advice {
	isFinalizing := isOlderMinor(c.Before.APIServer, c.Before.Binary) && isOlderMinor(c.Before.APIServer, c.After.APIServer)
	if !isFinalizing {
		return nil
	}
	var nodes []string
	for _, node := range c.Others {
		if node.Published != nil && node.Published.Running.Binary == "" && isOlderMinor(node.Published.Running.APIServer, c.After.APIServer) {
			nodes = append(nodes, node.Name)
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	return []lifecycle.Advice{{
		Problem: fmt.Sprintf("this change makes the upgrade to %s final, but the older perch on %s would still apply a revert until "+
			"it has finalized the upgrade too", c.After.APIServer, formatNodes(nodes)),
		Fix: "do not revert the upgrade, and upgrade perch there",
	}}
}
