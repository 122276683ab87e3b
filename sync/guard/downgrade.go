package guard

import (
	"fmt"
	"slices"
)

// IsDowngrade reports whether the change lowers the binary version or the effective version of the API server.
func (c ClusterChange) IsDowngrade() bool {
	return isOlderMinor(c.After.Binary, c.Before.Binary) || isOlderMinor(c.After.APIServer, c.Before.APIServer)
}

// CheckDowngrade returns the objections to a downgrade that only the other API servers can reveal. All API servers share
// their data, so the nodes that are unready or outside the rollout count too.
//
// An emulating node keeps its binaries while another node has finalized the upgrade. If that node is allowed to go back,
// the others follow it without an override of their own.
func CheckDowngrade(c ClusterChange) []Objection {
	var finalNodes []string
	var final, minimum string
	for _, node := range c.Others {
		if node.Published == nil {
			continue
		}
		minimum = NewerMinor(minimum, NewerMinor(node.Published.HighestMinCompatibility, node.Published.Running.MinCompatibility))
		effective := node.Published.Running.APIServer
		if node.HoldsSlot {
			effective = NewerMinor(effective, node.Published.Desired.APIServer)
		}
		if c.revertsEmulatedUpgrade(effective) {
			final = NewerMinor(final, effective)
			finalNodes = append(finalNodes, node.Name)
		}
	}
	objections := checkCompatibleDowngrade(c.Before.APIServer, c.After.APIServer, minimum)
	if len(finalNodes) == 0 {
		return objections
	}
	slices.Sort(finalNodes)
	reason := fmt.Sprintf("the upgrade is final on %s, where the API server may have stored objects and fields that %s does not support; "+
		"restore the commits of the upgrade, or override this guard to downgrade anyway", formatNodes(slices.Compact(finalNodes)), c.After.Binary)
	return append(objections, FinalUpgradeElsewhere.Object(reason, c.After.Binary, parseMinor(final)))
}

// revertsEmulatedUpgrade reports whether the change takes an emulating API server to a binary that is older than the
// effective version of another API server.
// It uses the current version rather than the highest one that has run. Otherwise, one deliberate downgrade would make
// every later attempt at that upgrade irreversible.
func (c ClusterChange) revertsEmulatedUpgrade(other string) bool {
	isEmulating := isOlderMinor(c.Before.APIServer, c.Before.Binary)
	lowersBinary := isOlderMinor(c.After.Binary, c.Before.Binary)
	return isEmulating && lowersBinary && isOlderMinor(c.Before.APIServer, other) && isOlderMinor(c.After.Binary, other)
}
