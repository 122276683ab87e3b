package fleetview

import (
	"slices"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// Recipients holds the public keys for which the control plane's files are encrypted.
type Recipients struct {
	// ControlPlane lists the keys of the Nodes with the control-plane role, without duplicates.
	ControlPlane []string `json:"controlPlane"`
	// Missing names the control-plane nodes that have no key in that list.
	Missing []string `json:"missing,omitempty"`
}

// collectRecipients trusts only the role label. A worker can give itself any group, and claim to run an API server or
// etcd, but must not get the control plane's secrets that way.
func collectRecipients(f fleet.Fleet) Recipients {
	recipients := Recipients{ControlPlane: []string{}, Missing: slices.Clone(f.Uncoordinated)}
	for _, m := range f.Members {
		switch keys := m.Recipients(); {
		case m.HasControlPlaneRole && len(keys) > 0:
			for _, key := range keys {
				recipients.ControlPlane = lists.AppendUnique(recipients.ControlPlane, key)
			}
		case m.HasControlPlaneRole, m.IsControlPlane:
			recipients.Missing = append(recipients.Missing, m.Name)
		}
	}
	slices.SortFunc(recipients.Missing, rule.CompareNames)
	return recipients
}
