package fleet

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// AnnotationSettings holds a publishedSettings. It is absent unless the fleet file has agent settings for the node, or some
// have failed there recently. No other agent bases a change on it.
const AnnotationSettings = "perch/settings"

// These limits keep the annotation small, because every change of a Node is sent to all its watchers.
const (
	maxSettingsFailures = 3
	maxOverridden       = 8
	maxIdentifierBytes  = 64
)

// SettingsFailure records that the agent settings of a commit have not worked. It stays published after the node has moved on
// to other settings, so that a fix does not make that commit look successful.
type SettingsFailure struct {
	Commit string    `json:"commit"`
	Reason string    `json:"reason"`
	Time   time.Time `json:"time"`
}

type publishedSettings struct {
	// Agent and Running repeat the agent's version and commit, because 0.11.0 leaves the annotation behind after a downgrade.
	Agent   string                `json:"agent,omitempty"`
	Running string                `json:"running"`
	Current *state.SettingsStatus `json:"current,omitempty"`
	// Failures is ordered from the newest to the oldest.
	Failures []SettingsFailure `json:"failures,omitempty"`
}

func (p publishedSettings) encode() string {
	if p.Current == nil && len(p.Failures) == 0 {
		return ""
	}
	p.Current = sanitizeSettings(p.Current)
	return toJSON(p)
}

// trackSettings updates the stored failures, and returns the value of AnnotationSettings.
func (c *Cluster) trackSettings(node status.Node) string {
	failures := updateSettingsFailures(c.record.SettingsFailures, node.Settings, time.Now())
	if !slices.Equal(failures, c.record.SettingsFailures) {
		c.record.SettingsFailures = failures
		if err := c.record.save(); err != nil {
			c.config.Log.WithError(err).Debug("failed to save the list of failed agent settings; it will be lost if the agent restarts")
		}
	}
	running := commitOrEmpty(node.Confirmed)
	return publishedSettings{Agent: c.config.Version, Running: running, Current: node.Settings, Failures: failures}.encode()
}

// updateSettingsFailures adds a failure of the current settings to the previous ones. It removes those of settings that have
// worked since, and the old ones.
func updateSettingsFailures(previous []SettingsFailure, current *state.SettingsStatus, now time.Time) []SettingsFailure {
	current = sanitizeSettings(current)
	isCurrent := func(f SettingsFailure) bool { return current != nil && f.Commit == current.Commit }
	next := slices.DeleteFunc(slices.Clone(previous), func(f SettingsFailure) bool {
		if isCurrent(f) {
			return current.State == state.SettingsApplied
		}
		return now.Sub(f.Time) > maxRollbackAge
	})
	if current != nil && current.State == state.SettingsFailed && !slices.ContainsFunc(next, isCurrent) {
		next = slices.Insert(next, 0, SettingsFailure{Commit: current.Commit, Reason: current.Reason, Time: state.Timestamp(now)})
	}
	return next[:min(len(next), maxSettingsFailures)]
}

// sanitizeSettings returns a copy of a status whose texts are bounded and printable.
func sanitizeSettings(s *state.SettingsStatus) *state.SettingsStatus {
	if s == nil {
		return nil
	}
	clean := &state.SettingsStatus{
		Commit: sanitizeIdentifier(s.Commit),
		State:  state.SettingsState(sanitizeIdentifier(string(s.State))),
		Reason: sanitize.Message(s.Reason, maxMessageBytes),
	}
	if len(s.Overridden) > 0 {
		clean.Overridden = lists.Map(s.Overridden[:min(len(s.Overridden), maxOverridden)], sanitizeIdentifier)
	}
	return clean
}

func sanitizeIdentifier(text string) string { return sanitize.Text(text, maxIdentifierBytes) }

// parseSettings adds the content of AnnotationSettings to a member, unless it is malformed. The member's commits and the version
// of its agent must be set.
func (m *Member) parseSettings(annotation string) {
	var published publishedSettings
	if json.Unmarshal([]byte(annotation), &published) != nil {
		return
	}
	for _, failure := range published.Failures[:min(len(published.Failures), maxSettingsFailures)] {
		failure.Commit = sanitizeIdentifier(failure.Commit)
		failure.Reason = sanitize.Message(failure.Reason, maxMessageBytes)
		m.SettingsFailures = append(m.SettingsFailures, failure)
	}
	running := m.Commit
	if running == "" { // The agent uses no rollout slots.
		running = m.reportedCommit
	}
	if published.Current == nil || published.Running != running {
		return
	}
	if published.Agent != m.AgentVersion {
		published.Current.State = state.SettingsPending
		published.Current.Reason = "perch " + m.AgentVersion + " does not support them; upgrade perch on the node"
	}
	m.Settings = sanitizeSettings(published.Current)
}
