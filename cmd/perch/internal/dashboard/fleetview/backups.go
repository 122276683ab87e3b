package fleetview

import (
	"time"

	"github.com/perch-gitops/perch/sync/fleet"
)

// mergeBackups returns the newest times of all nodes, since any member's backup restores the cluster, and each warning with
// its node. It returns nil if no node has published its backups.
func mergeBackups(members []fleet.Member) (merged *fleet.Backups) {
	keepNewest := func(newest *time.Time, t time.Time) {
		if t.After(*newest) {
			*newest = t
		}
	}
	for _, m := range members {
		if m.Backups == nil {
			continue
		}
		if merged == nil {
			merged = &fleet.Backups{}
		}
		keepNewest(&merged.Backup, m.Backups.Backup)
		keepNewest(&merged.Copy, m.Backups.Copy)
		keepNewest(&merged.Drill, m.Backups.Drill)
		for _, warning := range m.Backups.Warnings {
			merged.Warnings = append(merged.Warnings, m.Name+": "+warning)
		}
	}
	return merged
}
