package assembly

import "github.com/perch-gitops/perch/sync/fleet"

// describeSetup returns the facts about the configuration that the node publishes. It is called for each publication,
// because the key files may change while the agent runs.
func (n *Node) describeSetup() fleet.Setup {
	c := n.config
	return fleet.Setup{Recipients: c.Secrets.ListRecipients()}
}
