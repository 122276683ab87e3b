package fleet

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// AnnotationWarnings holds the summaries of the node's warnings.
const AnnotationWarnings = "perch/warnings"

// These limits keep the annotation below 8 KiB, because every change of a Node is sent to all its watchers.
const (
	maxWarnings     = 24
	maxSummaryBytes = 250
)

// Warning is a warning of a node, as anyone who can read Nodes may see it.
type Warning struct {
	Kind    state.WarningKind `json:"kind"`
	Message string            `json:"message"`
}

type publishedWarnings struct {
	// Agent repeats AnnotationAgentVersion. 0.11.0 discards the annotation without it.
	Agent    string    `json:"agent"`
	Warnings []Warning `json:"warnings"`
}

// encodeWarnings returns AnnotationWarnings, which is empty if there are none. The first warning of each kind comes first, so that
// the limit never hides a kind.
func encodeWarnings(node status.Node, agentVersion string) string {
	if node.LastSync == nil || len(node.LastSync.Warnings) == 0 {
		return ""
	}
	var first, further []Warning
	for _, warning := range node.LastSync.Warnings {
		summary := Warning{Kind: warning.Kind, Message: sanitize.Text(warning.Summary(), maxSummaryBytes)}
		switch {
		case !slices.ContainsFunc(first, func(other Warning) bool { return other.Kind == warning.Kind }):
			first = append(first, summary)
		case !slices.Contains(first, summary) && !slices.Contains(further, summary):
			further = append(further, summary)
		}
	}
	all := slices.Concat(first, further)
	return toJSON(publishedWarnings{Agent: agentVersion, Warnings: all[:min(len(all), maxWarnings)]})
}

// parseWarnings sets the member's warnings. Those about upgrades, backups and etcd take the longer text of their own annotations.
func (m *Member) parseWarnings(annotation string) {
	var published publishedWarnings
	if json.Unmarshal([]byte(annotation), &published) == nil {
		for _, warning := range published.Warnings[:min(len(published.Warnings), maxWarnings)] {
			m.Warnings = append(m.Warnings, Warning{Kind: warning.Kind, Message: sanitize.Text(warning.Message, maxSummaryBytes)})
		}
	}
	m.addDetails(state.WarningUpgrade, m.UpgradeWarnings)
	if m.Backups != nil {
		m.addDetails(state.WarningBackup, m.Backups.Warnings)
	}
}

// addDetails replaces the summary of each message, or adds the message with the given kind.
func (m *Member) addDetails(kind state.WarningKind, messages []string) {
	for _, message := range messages {
		message = sanitize.Message(message, maxMessageBytes)
		if i := slices.IndexFunc(m.Warnings, func(w Warning) bool { return strings.HasPrefix(message, strings.TrimSuffix(w.Message, "…")) }); i >= 0 {
			m.Warnings[i].Message = message
		} else {
			m.Warnings = append(m.Warnings, Warning{Kind: kind, Message: message})
		}
	}
}
