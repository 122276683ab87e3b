package review

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/agentsettings"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/backup/store"
)

// This file checks the agent settings of the fleet file. Nodes roll out the Pods of a commit whose settings are invalid, so the
// settings have no effect on rendering, on the steps of a barrier, or on the commands that edit a repository.

// agentSection holds the agent settings of a revision.
type agentSection struct {
	// entries is empty if err is set.
	entries []agentsettings.Entry
	files   map[string]render.AgentFile
	err     error
}

// readAgentSections reads the agent settings of each fleet that is not nil.
func readAgentSections(ctx context.Context, fleets ...*Fleet) error {
	for _, f := range fleets {
		if f == nil {
			continue
		}
		source, err := render.ReadAgentSettings(ctx, f.revision.Files, f.fileData, f.File)
		if err != nil {
			return f.revision.wrapError(err)
		}
		f.agents.files = source.Files
		f.agents.entries, f.agents.err = agentsettings.Parse(source)
	}
	return nil
}

// checkAgentSettings reports invalid settings, and the nodes whose entries do not work together.
func checkAgentSettings(c *comparison) {
	section := c.after.agents
	if section.err != nil {
		c.repositoryErr = errors.Join(c.repositoryErr, section.err)
		c.errors.addError("", section.err)
	}
	for _, a := range groupNodes(agentSection{}, section, c.after.selection.nodes) {
		if selected := section.merge(a.after).Backup; len(selected.Destinations) == 0 || len(selected.Recipients) > 0 {
			continue
		}
		finding := c.newFieldFinding(fmt.Sprintf("agents[%d].backup.destinations", section.findDestinationsEntry(a.after)),
			"needs backup.recipients, because a backup holds the cluster's CA keys; add them to this entry")
		for _, node := range a.nodes {
			c.errors.addProblem(node, "", finding)
		}
	}
}

// explainEarlierAgentSettings is for the earlier revision. It omits the problems, because a fix should not repeat them.
func explainEarlierAgentSettings(c *comparison) {
	if c.after.agents.err != nil {
		c.errors.add(c.newFieldFinding("agents", "is invalid, so the nodes have kept earlier settings, and all later ones are shown as new"))
	}
}

func warnAboutUnusedAgentEntries(c *comparison) {
	nodes := c.after.selection.nodes
	for i, entry := range c.after.agents.entries {
		if len(nodes) > 0 && !slices.ContainsFunc(nodes, entry.IsFor) {
			c.warnAboutField(fmt.Sprintf("agents[%d]", i), "matches no node in the inventory")
		}
	}
}

// warnAboutShorterRetentions says that a shorter retention does not have the effect that its author expects.
func warnAboutShorterRetentions(c *comparison) {
	if c.before == nil {
		return
	}
	for _, a := range listAudiences(c.before, c.after) {
		earlier := c.before.agents.merge(a.before).Backup.Destinations
		for i, destination := range c.after.agents.merge(a.after).Backup.Destinations {
			if !isShortened(destination, earlier) {
				continue
			}
			field := fmt.Sprintf("agents[%d].backup.destinations[%d]", c.after.agents.findDestinationsEntry(a.after), i)
			c.warnAboutField(field, "the new retention may keep fewer backups, but Git can only lengthen a retention, so nodes also keep "+
				"what the earlier one has kept; to shorten it, log in to each node, as docs/backups.md describes")
		}
	}
}

// isShortened reports whether a destination has a shorter retention than an earlier one that nodes take for the same.
func isShortened(destination backup.Destination, earlier []backup.Destination) bool {
	// Replicas of a bucket on several hosts may have different retentions all along.
	if i := slices.IndexFunc(earlier, func(old backup.Destination) bool { return old.String() == destination.String() }); i >= 0 {
		earlier = earlier[i : i+1]
	}
	return slices.ContainsFunc(earlier, func(old backup.Destination) bool {
		return store.MayBeSameS3(old.S3.URL, destination.S3.URL) && destination.Retention.IsShorterThan(old.Retention)
	})
}

// warnAboutLostCredentialRecipients is like warnAboutLostRecipients for the files of the agent settings.
func warnAboutLostCredentialRecipients(c *comparison) {
	if c.before == nil {
		return
	}
	before, after := c.before.agents, c.after.agents
	earlierNames, names := before.listFileNames(), after.listFileNames()
	for _, field := range slices.Sorted(maps.Keys(names)) {
		name, earlierName := names[field], names[field]
		if _, wasNamed := before.files[name]; !wasNamed {
			earlierName = earlierNames[field] // The file may have been renamed.
		}
		c.compareRecipients(
			&configmap.EncryptedFile{Name: earlierName, Text: before.files[earlierName].Content},
			&configmap.EncryptedFile{Name: name, Text: after.files[name].Content},
			"a node without another key for this file cannot apply its agent settings")
	}
}

// listFileNames returns the cleaned names of the files by their fields.
func (s agentSection) listFileNames() map[string]string {
	names := map[string]string{}
	for i, entry := range s.entries {
		for _, file := range entry.ListFiles() {
			names[fmt.Sprintf("agents[%d].%s", i, file.Field)] = path.Clean(*file.Name)
		}
	}
	return names
}

// merge returns the settings that the entries at some indexes add up to.
func (s agentSection) merge(indexes []int) agentsettings.Version {
	var entries []agentsettings.Entry
	for _, i := range indexes {
		entries = append(entries, s.entries[i])
	}
	return agentsettings.Version{Settings: agentsettings.Merge(entries), Files: s.files}
}

// findDestinationsEntry returns the index of the entry whose destinations win, or -1.
func (s agentSection) findDestinationsEntry(indexes []int) int {
	for _, i := range slices.Backward(indexes) {
		if s.entries[i].Backup.Destinations != nil {
			return i
		}
	}
	return -1
}

// findEntries returns the indexes of the entries that satisfy a condition.
func (s agentSection) findEntries(isWanted func(agentsettings.Entry) bool) (indexes []int) {
	for i, entry := range s.entries {
		if isWanted(entry) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}
