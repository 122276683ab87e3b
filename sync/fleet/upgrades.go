package fleet

import (
	"encoding/json"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// AnnotationUpgradeWarnings lists the node's warnings about upgrades by other tools, and about kubeadm's recorded version.
const AnnotationUpgradeWarnings = "perch/upgrade-warnings"

const maxUpgradeWarnings = 6

// encodeUpgradeWarnings returns AnnotationUpgradeWarnings, which is empty if there are none.
func encodeUpgradeWarnings(node status.Node) string {
	var messages []string
	if node.LastSync != nil {
		for _, warning := range node.LastSync.Warnings {
			if warning.Kind == state.WarningUpgrade && len(messages) < maxUpgradeWarnings {
				messages = append(messages, sanitize.Message(warning.Message, maxMessageBytes))
			}
		}
	}
	if len(messages) == 0 {
		return ""
	}
	return toJSON(messages)
}

// parseUpgradeWarnings parses AnnotationUpgradeWarnings. It returns nil if the annotation is missing or malformed.
func parseUpgradeWarnings(annotation string) []string {
	var messages []string
	if json.Unmarshal([]byte(annotation), &messages) != nil {
		return nil
	}
	messages = messages[:min(len(messages), maxUpgradeWarnings)]
	for i, message := range messages {
		messages[i] = sanitize.Message(message, maxMessageBytes)
	}
	return messages
}
