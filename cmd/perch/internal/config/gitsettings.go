package config

import (
	"path/filepath"
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/agentsettings"
	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/sync/state"
)

// GitSettingsFile is the file in state.SettingsDir with which the agent starts, and commands work, without Git.
const GitSettingsFile = "applied.json"

// GitSettings holds the agent settings that the node has taken from the fleet file.
type GitSettings struct {
	ID string `json:"id"`
	// Settings names decrypted files in state.SettingsDir.
	Settings agentsettings.Settings `json:"settings"`
}

// sharedSetting is a setting that may come from the node's file or from Git.
type sharedSetting struct {
	name    string
	isInGit func(agentsettings.Settings) bool
	isSet   func(AgentConfiguration) bool
	// set takes the value of the settings, even if they have none.
	set    func(*AgentConfiguration, agentsettings.Settings)
	remove func(*agentsettings.Settings)
}

var sharedSettings = []sharedSetting{
	{
		name:    "backup.recipients",
		isInGit: func(s agentsettings.Settings) bool { return len(s.Backup.Recipients) > 0 },
		isSet:   func(c AgentConfiguration) bool { return c.Backup.Recipients != nil },
		set:     func(c *AgentConfiguration, s agentsettings.Settings) { c.Backup.Recipients = s.Backup.Recipients },
		remove:  func(s *agentsettings.Settings) { s.Backup.Recipients = nil },
	},
	{
		name:    "backup.destinations",
		isInGit: func(s agentsettings.Settings) bool { return len(s.Backup.Destinations) > 0 },
		isSet:   func(c AgentConfiguration) bool { return c.Backup.Destinations != nil },
		set: func(c *AgentConfiguration, s agentsettings.Settings) {
			c.Backup.Destinations = s.Backup.Destinations
			for i := range c.Backup.Destinations {
				c.Backup.Destinations[i].IsFromGit = true
			}
		},
		remove: func(s *agentsettings.Settings) { s.Backup.Destinations = nil },
	},
	{
		name:    "metrics.listen",
		isInGit: func(s agentsettings.Settings) bool { return s.MetricsAddress() != "" },
		isSet:   func(c AgentConfiguration) bool { return c.Metrics.Listen != "" },
		set:     func(c *AgentConfiguration, s agentsettings.Settings) { c.Metrics.Listen = s.MetricsAddress() },
		remove:  func(s *agentsettings.Settings) { s.Metrics = nil },
	},
	{
		name:    "notifications",
		isInGit: func(s agentsettings.Settings) bool { return len(s.Notifications) > 0 },
		isSet:   func(c AgentConfiguration) bool { return c.Notifications != nil },
		set:     func(c *AgentConfiguration, s agentsettings.Settings) { c.Notifications = s.Notifications },
		remove:  func(s *agentsettings.Settings) { s.Notifications = nil },
	},
}

// OmitOverridden returns the settings without those for which the node's own file has a value, and the names of those.
func (c AgentConfiguration) OmitOverridden(s agentsettings.Settings) (_ agentsettings.Settings, overridden []string) {
	own := c.WithoutGitSettings()
	for _, setting := range sharedSettings {
		if setting.isInGit(s) && setting.isSet(own) {
			overridden = append(overridden, setting.name)
		}
		if !setting.isInGit(s) || setting.isSet(own) {
			setting.remove(&s)
		}
	}
	return s, overridden
}

// WithGitSettings returns the configuration with other settings from Git. The node's own file wins.
func (c AgentConfiguration) WithGitSettings(git GitSettings) (AgentConfiguration, error) {
	c = c.WithoutGitSettings()
	c.GitSettingsID = git.ID
	settings, _ := c.OmitOverridden(git.Settings.Clone())
	for _, file := range settings.ListFiles() {
		*file.Name = filepath.Join(c.GitSettingsDir(), filepath.Base(*file.Name))
	}
	for _, setting := range sharedSettings {
		if setting.isInGit(settings) {
			setting.set(&c, settings)
			c.FromGit = append(c.FromGit, setting.name)
		}
	}
	return c, c.validate().Err()
}

// WithoutGitSettings returns the configuration as the node's own file has it.
func (c AgentConfiguration) WithoutGitSettings() AgentConfiguration {
	for _, setting := range sharedSettings {
		if slices.Contains(c.FromGit, setting.name) {
			setting.set(&c, agentsettings.Settings{})
		}
	}
	c.GitSettingsID = ""
	c.FromGit = nil
	return c
}

// WithStoredSettings returns the configuration with the settings that the agent has stored last. It ignores those that are
// unusable, because the agent must start. The agent then reports them as not applied, and its next poll replaces them.
func (c AgentConfiguration) WithStoredSettings() AgentConfiguration {
	if c.State.Dir == "" { // The file could not be read.
		return c
	}
	stored := durable.ReadJSONOrZero[GitSettings](filepath.Join(c.GitSettingsDir(), GitSettingsFile))
	if merged, err := c.WithGitSettings(stored); err == nil {
		return merged
	}
	return c.WithoutGitSettings()
}

// GitSettingsDir returns the directory of the stored settings and their decrypted files.
func (c AgentConfiguration) GitSettingsDir() string {
	return filepath.Join(c.State.Dir, state.SettingsDir)
}

// ListGitFiles returns the paths of the files that the settings from Git use.
func (c AgentConfiguration) ListGitFiles() (paths []string) {
	for _, file := range c.fileReferences() {
		if filepath.Dir(file.path) == c.GitSettingsDir() {
			paths = append(paths, file.path)
		}
	}
	return paths
}

// CheckGitFiles returns an error if a file of the settings from Git is missing or unusable.
func (c AgentConfiguration) CheckGitFiles() error {
	var problems strictyaml.Problems
	for _, file := range c.fileReferences() {
		if filepath.Dir(file.path) == c.GitSettingsDir() {
			_, err := file.read(file.path)
			problems.AddError(file.field, err)
		}
	}
	return problems.Err()
}

// SettingOrigin says where the value of a setting that may come from Git comes from.
type SettingOrigin struct {
	Setting string `json:"setting"`
	// Origin is OriginFile or OriginGit.
	Origin string `json:"origin"`
	// OverridesGit is true if the fleet file has a value too, which the node does not use.
	OverridesGit bool `json:"overridesGit,omitempty"`
}

// These are the origins of a setting.
const (
	OriginFile = "file"
	OriginGit  = "git"
)

// ListOrigins returns the origin of each setting that may come from Git, and has a value.
func (c AgentConfiguration) ListOrigins() (origins []SettingOrigin) {
	overridden := state.ReadSettings(c.State.Dir).Wanted.Overridden
	for _, setting := range sharedSettings {
		switch {
		case slices.Contains(c.FromGit, setting.name):
			origins = append(origins, SettingOrigin{Setting: setting.name, Origin: OriginGit})
		case setting.isSet(c):
			origins = append(origins, SettingOrigin{setting.name, OriginFile, slices.Contains(overridden, setting.name)})
		}
	}
	return origins
}

// String describes the origin in a sentence.
func (o SettingOrigin) String() string {
	switch {
	case o.Origin == OriginGit:
		return o.Setting + " comes from the fleet file"
	case o.OverridesGit:
		return o.Setting + " comes from the node's file, which overrides the fleet file"
	default:
		return o.Setting + " comes from the node's file"
	}
}
