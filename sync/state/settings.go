package state

import (
	"path/filepath"

	"github.com/perch-gitops/perch/internal/durable"
)

const (
	settingsFile = "settings.json"
	// SettingsDir is the subdirectory with the agent settings from Git, and their decrypted credentials.
	SettingsDir = "settings"
)

// SettingsStatus says whether a node uses the agent settings of its confirmed commit.
type SettingsStatus struct {
	// Commit is the first commit with these settings that the node has run.
	Commit string        `json:"commit"`
	State  SettingsState `json:"state"`
	// Reason explains any state but SettingsApplied. It contains no credential.
	Reason string `json:"reason,omitempty"`
	// Overridden lists the settings, such as "metrics.listen", for which the node's own file has a value.
	Overridden []string `json:"overridden,omitempty"`
}

// SettingsState is the state of the agent settings from Git on one node.
type SettingsState string

// These are the states of the settings. The node keeps trying in each but the first.
const (
	SettingsApplied SettingsState = "Applied" // The node uses them, and has tried their destinations.
	SettingsPending SettingsState = "Pending" // They wait for a hold, a pause, a change, a backup or their first try.
	SettingsFailing SettingsState = "Failing" // They do not work for a reason that may pass, such as a timeout.
	SettingsFailed  SettingsState = "Failed"  // They do not work until a person acts, for example on a wrong key.
)

// Settings records which agent settings from Git the node should use. The settings themselves are in SettingsDir.
type Settings struct {
	// Wanted belongs to the confirmed commit.
	Wanted SettingsVersion `json:"wanted,omitzero"`
	// Next belongs to the commit that the node is about to run. It is nil if that keeps the settings.
	Next *SettingsVersion `json:"next,omitempty"`
	// InProgress belongs to the commit of a change that was unfinished when the node polled, and may yet be confirmed.
	InProgress *SettingsVersion `json:"inProgress,omitempty"`
	// Attempt is the result of the last attempt to use a version.
	Attempt SettingsAttempt `json:"attempt,omitzero"`
	// AppliedID identifies the version in use.
	AppliedID string `json:"applied,omitempty"`
}

// SettingsVersion identifies the agent settings of a commit for this node.
type SettingsVersion struct {
	Commit string `json:"commit,omitempty"`
	// ID is empty if there are no settings, apart from those that the node's own file overrides.
	ID         string   `json:"id,omitempty"`
	Overridden []string `json:"overridden,omitempty"`
}

// SettingsAttempt is the result of an attempt to use a version of the settings.
type SettingsAttempt struct {
	ID     string        `json:"id,omitempty"`
	State  SettingsState `json:"state,omitempty"`
	Reason string        `json:"reason,omitempty"`
}

// Advance returns the record in which Next or InProgress is wanted, if the node runs its commit.
func (s Settings) Advance(confirmed *Origin) Settings {
	var version SettingsVersion
	switch {
	case s.Next.BelongsTo(confirmed):
		version = *s.Next
		s.Next = nil
	case s.InProgress.BelongsTo(confirmed):
		version = *s.InProgress
	default:
		return s
	}
	s.InProgress = nil
	if version.ID != s.Wanted.ID || s.Wanted.Commit == "" {
		s.Wanted = version
	}
	s.Wanted.Overridden = version.Overridden
	return s
}

// BelongsTo reports whether the version is that of a revision's commit. Either may be nil.
func (v *SettingsVersion) BelongsTo(revision *Origin) bool {
	return v != nil && revision != nil && v.Commit == revision.Commit
}

// Status returns the status of the settings on a node with the given confirmed revision.
func (s Settings) Status(confirmed *Origin) *SettingsStatus {
	wanted := s.Advance(confirmed).Wanted
	status := &SettingsStatus{Commit: wanted.Commit, State: SettingsApplied, Overridden: wanted.Overridden}
	isInUse := s.AppliedID == wanted.ID
	switch {
	case isInUse && wanted.ID == "" && len(wanted.Overridden) == 0:
		return nil
	case isInUse && wanted.ID == "":
	case s.Attempt.ID == wanted.ID && s.Attempt.State != "" && (isInUse || s.Attempt.State != SettingsApplied):
		status.State = s.Attempt.State
		status.Reason = s.Attempt.Reason
	default:
		status.State = SettingsPending
		status.Reason = "the agent has not applied them yet"
	}
	return status
}

// ReadSettings returns the record. The next poll makes up for one that is missing or damaged.
func ReadSettings(dir string) Settings {
	return durable.ReadJSONOrZero[Settings](filepath.Join(dir, settingsFile))
}

// SaveSettings replaces the record.
func SaveSettings(dir string, settings Settings) error {
	return durable.WriteJSON(filepath.Join(dir, settingsFile), settings)
}
