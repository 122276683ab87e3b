package fleet

import (
	"encoding/json"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// AnnotationBackups holds the node's Backups.
const AnnotationBackups = "perch/backups"

const maxBackupWarnings = 5

// Backups describes a node's backups, and the problems of those and of its etcd member.
type Backups struct {
	state.BackupTimes
	Warnings []string `json:"warnings,omitempty"`
}

// encodeBackups returns AnnotationBackups, which is empty on a node without etcd. It omits the size of the database, because
// every change of a Node is sent to all its watchers.
func encodeBackups(node status.Node) string {
	if node.Etcd == nil && node.Backups == nil {
		return ""
	}
	backups := Backups{BackupTimes: node.Backups.Times()}
	if node.LastSync != nil {
		for _, warning := range node.LastSync.Warnings {
			isAboutData := warning.Kind == state.WarningBackup || warning.Kind == state.WarningEtcd
			if isAboutData && len(backups.Warnings) < maxBackupWarnings {
				backups.Warnings = append(backups.Warnings, sanitize.Message(warning.Problem(), maxMessageBytes))
			}
		}
	}
	return toJSON(backups)
}

// parseBackups parses AnnotationBackups. It returns nil if the annotation is missing or malformed.
func parseBackups(annotation string) *Backups {
	var backups Backups
	if json.Unmarshal([]byte(annotation), &backups) != nil {
		return nil
	}
	backups.Warnings = backups.Warnings[:min(len(backups.Warnings), maxBackupWarnings)]
	return &backups
}
