package guard

import "github.com/perch-gitops/perch/nodeselect"

// AccessOverride returns the override that lets the commit with the given content lock the agent out of its API server.
// It borrows a guard's name, because released agents reject a fleet file with an unknown one.
func AccessOverride(contentID string) nodeselect.Override {
	// Users copy the Of text into their fleet files. Do not change it.
	return nodeselect.Override{Guard: nodeselect.LastControlPlanePod, Of: "agent access" + contentSeparator + contentID}
}
