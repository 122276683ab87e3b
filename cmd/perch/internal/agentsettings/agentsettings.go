// Package agentsettings parses and checks the section "agents" of the fleet file, which sets a part of the agent
// configuration from Git:
//
//	agents:
//	- nodeSelector: {matchLabels: {node-role.kubernetes.io/control-plane: ""}}
//	  backup:
//	    recipients: [age1...]
//	    destinations:
//	    - s3: {url: "https://HOST/BUCKET", accessKeyIDFile: secrets/s3-id, secretAccessKeyFile: secrets/s3-key}
//	  metrics: {listen: "127.0.0.1:9435"}
//
// None of these settings can stop a Pod, delete a backup, or keep the next commit from arriving. A path names a file of
// the repository, and never one of the node.
package agentsettings

import (
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/monitor"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup"
)

// Entry is one item of the section.
type Entry struct {
	nodeselect.Nodes
	Settings
}

// Settings is the part of the agent configuration that may come from Git. A nil field is not set.
type Settings struct {
	Backup Backup `json:"backup,omitzero"`
	// Metrics must have no Textfile.
	Metrics       *monitor.Config `json:"metrics,omitempty"`
	Notifications []notify.Config `json:"notifications,omitzero"`
}

// Backup is the part of backup.Config that may come from Git.
type Backup struct {
	Recipients []string `json:"recipients,omitzero"`
	// Destinations must have no Directory.
	Destinations []backup.Destination `json:"destinations,omitzero"`
}

// Parse decodes and checks the section, and the files that it names. It needs no key. The error is of type
// strictyaml.FileError, and lists every problem with its line and field.
func Parse(source render.AgentSettings) ([]Entry, error) {
	if len(source.Text) == 0 {
		return nil, nil
	}
	var section struct {
		Agents []Entry `json:"agents"`
	}
	text := strictyaml.FromJSON(slices.Concat([]byte(`{"agents":`), source.Text, []byte(`}`)))
	problems := strictyaml.DecodePartial(text, &section)
	for i, p := range problems {
		problems[i].Message += adviseOnField(p)
	}
	undecoded := problems
	for _, p := range validate(section.Agents, source.Files) {
		if !undecoded.HasProblemAt(p.Field) {
			problems = append(problems, p)
		}
	}
	if len(problems) == 0 {
		return section.Agents, nil
	}
	doc, _ := strictyaml.ParseSingle(source.FleetFile) // The fleet file has been parsed before.
	for i, p := range problems {
		problems[i].Line = doc.NearestLine(p.Field)
		problems[i].Field = trimValue(p.Field)
	}
	problems.Sort()
	return nil, strictyaml.FileError{File: nodeselect.File, Problems: problems}
}

// IsFor reports whether an entry that Parse has returned selects a node.
func (e Entry) IsFor(node nodeselect.Node) bool {
	isMatch, _ := e.Matches(node) //nolint:errcheck // Parse has checked the selectors.
	return isMatch
}

// Select returns the settings of a node. For each of them, the last matching entry that sets it wins.
func Select(entries []Entry, node nodeselect.Node) Settings {
	return Merge(slices.DeleteFunc(slices.Clone(entries), func(e Entry) bool { return !e.IsFor(node) }))
}

// Merge returns the settings of a node that all the entries select.
func Merge(entries []Entry) (selected Settings) {
	for _, entry := range entries {
		if entry.Backup.Recipients != nil {
			selected.Backup.Recipients = entry.Backup.Recipients
		}
		if entry.Backup.Destinations != nil {
			selected.Backup.Destinations = entry.Backup.Destinations
		}
		if entry.Metrics != nil {
			selected.Metrics = entry.Metrics
		}
		if entry.Notifications != nil {
			selected.Notifications = entry.Notifications
		}
	}
	return selected.Clone()
}

// MetricsAddress returns metrics.listen, or an empty string.
func (s Settings) MetricsAddress() string {
	if s.Metrics == nil {
		return ""
	}
	return s.Metrics.Listen
}

// Clone returns a copy whose files can be replaced.
func (s Settings) Clone() Settings {
	s.Notifications = slices.Clone(s.Notifications)
	s.Backup.Destinations = slices.Clone(s.Backup.Destinations)
	for i, destination := range s.Backup.Destinations {
		if destination.S3 != nil {
			s.Backup.Destinations[i].S3 = new(*destination.S3)
		}
	}
	return s
}

// File is a field that names a file.
type File struct {
	// Field is relative to the settings, as in notifications[0].urlFile.
	Field string
	// Name points into the settings.
	Name *string
	// IsCredential is false for certificates, which need no encryption.
	IsCredential bool
}

// ListFiles returns the fields that name a file, and are set.
func (s Settings) ListFiles() (files []File) {
	for i, destination := range s.Backup.Destinations {
		if s3 := destination.S3; s3 != nil {
			prefix := fmt.Sprintf("backup.destinations[%d].s3.", i)
			files = append(files,
				File{prefix + "accessKeyIDFile", &s3.AccessKeyIDFile, true},
				File{prefix + "secretAccessKeyFile", &s3.SecretAccessKeyFile, true},
				File{prefix + "caFile", &s3.CAFile, false})
		}
	}
	for i := range s.Notifications {
		target := &s.Notifications[i]
		prefix := fmt.Sprintf("notifications[%d].", i)
		files = append(files,
			File{prefix + "urlFile", &target.URLFile, true},
			File{prefix + "secretFile", &target.SecretFile, true},
			File{prefix + "bearerTokenFile", &target.BearerTokenFile, true},
			File{prefix + "caFile", &target.CAFile, false})
	}
	return slices.DeleteFunc(files, func(f File) bool { return *f.Name == "" })
}
