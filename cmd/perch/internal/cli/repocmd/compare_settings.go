package repocmd

import (
	"fmt"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/perch-gitops/perch/cmd/perch/internal/agentsettings"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
	"github.com/perch-gitops/perch/internal/sanitize"
)

// This file prints the changes to the agent settings.

// maxSettingBytes leaves the host and the bucket of a URL whole, because a reviewer must see where data goes.
const maxSettingBytes = 600

func (c Comparison) printSettings(w *terminal.Writer) {
	for _, group := range c.AgentSettings {
		w.Printf("\nAgent settings change %s; no Pod restarts for them\n", c.describeSettingsScope(group))
		for _, change := range group.Changes {
			w.Printf("  %s\n", describeSettingChange(change, func(text string) string { return text }))
		}
	}
}

func (c Comparison) printMarkdownSettings(text *strings.Builder, maxBytes int) {
	w := &terminal.Writer{Out: text}
	for _, group := range c.AgentSettings {
		w.Printf("\n**Agent settings** change %s. No Pod restarts for them.\n\n", escapeMarkdown(c.describeSettingsScope(group)))
		for _, change := range group.Changes {
			if text.Len() > maxBytes {
				w.Printf("- Further changes are omitted to fit the comment size limit; run `perch diff` to see them.\n")
				return
			}
			w.Printf("- %s\n", describeSettingChange(change, formatCodeSpan))
		}
	}
}

// summarizeSettings returns a sentence that starts with a space, or an empty string.
func (c Comparison) summarizeSettings() string {
	var nodes int
	var hasUnlisted bool
	for _, group := range c.AgentSettings {
		nodes += len(group.Nodes)
		hasUnlisted = hasUnlisted || group.Selector != ""
	}
	var scopes []string
	if nodes > 0 {
		scopes = append(scopes, fmt.Sprintf("on %d of %s", nodes, english.Plural(c.Nodes, "node", "")))
	}
	if hasUnlisted {
		scopes = append(scopes, "on unlisted nodes")
	}
	if len(scopes) == 0 {
		return ""
	}
	return " Agent settings change " + strings.Join(scopes, " and ") + "."
}

func (c Comparison) describeSettingsScope(group review.SettingsChange) string {
	if group.Selector != "" {
		return "on unlisted nodes with " + sanitize.Message(group.Selector, maxSettingBytes)
	}
	return describeNodes(group.Nodes, c.Nodes)
}

// describeSettingChange returns one line, in which quote has formatted the field and its values.
func describeSettingChange(change agentsettings.Change, quote func(string) string) string {
	field := quote(change.Field)
	before := quote(sanitize.Message(change.Old, maxSettingBytes))
	after := quote(sanitize.Message(change.New, maxSettingBytes))
	content := "the certificates"
	if change.IsCredential {
		content = "the credential"
	}
	switch {
	case change.Old == "":
		return fmt.Sprintf("adds %s: %s", field, after)
	case change.New == "":
		return fmt.Sprintf("removes %s: %s", field, before)
	case change.HasNewContent && change.Old == change.New:
		return fmt.Sprintf("changes %s: %s in %s", field, content, after)
	case change.HasNewContent:
		return fmt.Sprintf("changes %s: %s → %s, and %s in it", field, before, after, content)
	case change.Old == change.New:
		return fmt.Sprintf("changes %s: the hidden part of %s", field, after)
	}
	return fmt.Sprintf("changes %s: %s → %s", field, before, after)
}
