package assembly

import (
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/gitsrc/signature"
	"github.com/perch-gitops/perch/sync/fleet"
)

// describeSetup returns the facts about the configuration that the node publishes. It is called for each publication,
// because the settings and the key files may change while the agent runs.
func (n *Node) describeSetup() fleet.Setup {
	c := n.effectiveConfig()
	// A commit status reports neither a failed backup nor an expiring certificate.
	sendsEvents := slices.ContainsFunc(c.Notifications, func(target notify.Config) bool { return !target.IsCommitStatus() })
	return fleet.Setup{
		Recipients:           c.Secrets.ListRecipients(),
		RequiresSignatures:   c.Source.Verify.Mode == signature.ModeRequired,
		IsMonitored:          sendsEvents || c.Metrics.Listen != "" || c.Metrics.Textfile != "",
		CanBackUp:            n.data != nil,
		HasBackupSchedule:    c.Backup.Schedule != "",
		HasBackupDestination: len(c.Backup.Destinations) > 0,
	}
}
