package state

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
