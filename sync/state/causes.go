package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// Causes names the commits that have changed a node's Pods when it applied several at once. It is zero if the commit of the
// revision is the only one. It is for display only, and is never modified.
type Causes struct {
	// Base is the commit that the node ran before, and Head is the one that it applied. They may be empty unless IsIncomplete is set.
	Base string `json:"base,omitempty"`
	Head string `json:"head,omitempty"`
	// Commits lists the causes, newest first.
	Commits []Cause `json:"commits,omitempty"`
	// IsIncomplete is true if only the range from Base to Head is certain to contain all causes.
	IsIncomplete bool `json:"incomplete,omitempty"`
}

// Cause is a commit that has changed a node's Pods.
type Cause struct {
	Commit  string `json:"commit"`
	Subject string `json:"subject"`
	Author  string `json:"author,omitempty"`
	// IsUncertain is true if the node could not compare the commit with its parent.
	IsUncertain bool `json:"uncertain,omitempty"`
}

// IsZero reports whether the commit of the revision is the only cause.
func (c Causes) IsZero() bool { return len(c.Commits) == 0 && !c.IsIncomplete }

// Since returns the causes if they lead from a confirmed revision, which may be nil. The node may have moved since they were found.
func (c Causes) Since(confirmed *Origin) Causes {
	if confirmed == nil || confirmed.Commit != c.Base {
		return Causes{}
	}
	return c
}

// FindNewest returns the newest commit that is certain to be a cause, or nil.
func (c Causes) FindNewest() *Cause {
	if i := slices.IndexFunc(c.Commits, func(cause Cause) bool { return !cause.IsUncertain }); i >= 0 {
		return &c.Commits[i]
	}
	return nil
}

// FormatRange returns the range of commits as an argument for `git log`.
func (c Causes) FormatRange() string {
	return sanitize.ShortHash(c.Base) + ".." + sanitize.ShortHash(c.Head)
}

// Describe returns a line for each cause, and one for the range if the causes are incomplete.
func (c Causes) Describe() (lines []string) {
	for _, cause := range c.Commits {
		verb := "changed by"
		if cause.IsUncertain {
			verb = "possibly changed by"
		}
		line := fmt.Sprintf("%s %s (%s): %s", verb, sanitize.ShortHash(cause.Commit), TrimEmail(cause.Author), cause.Subject)
		lines = append(lines, sanitize.OneLine(line))
	}
	if c.IsIncomplete {
		lines = append(lines, sanitize.OneLine("to list all commits of this change, run: git log "+c.FormatRange()))
	}
	return lines
}

// Culprits returns the causes without subjects and authors.
func (c Causes) Culprits() lifecycle.Culprits {
	if c.IsIncomplete {
		return lifecycle.Culprits{Range: c.FormatRange()}
	}
	return lifecycle.Culprits{Commits: lists.Map(c.Commits, func(cause Cause) string { return sanitize.ShortHash(cause.Commit) })}
}

// FormatRevert returns the command, in backquotes, that undoes the change to a commit.
func (c Causes) FormatRevert(commit string) string { return c.Culprits().FormatRevert(commit) }

// TrimEmail returns the name of a commit's author.
func TrimEmail(author string) string {
	name, _, _ := strings.Cut(author, " <")
	return name
}

// FindCauses returns the causes of an update. It ignores other commits with the same revision, because a later one only leads
// back to it, as the revert of a failed fix does.
func (s State) FindCauses(update Update) Causes {
	for _, record := range slices.Backward(s.Records) {
		if record.Commit == update.Commit && record.Digest == update.Digest && !record.Kind.IsRestore() {
			return record.Causes
		}
	}
	return Causes{}
}

// FindCauses returns the causes of the last change to a revision in a history. The commit of the revision may be a later one
// that has changed nothing.
func FindCauses(records []Record, revision Origin) Causes {
	for _, record := range slices.Backward(records) {
		if record.Digest != revision.Digest || record.Kind.IsRestore() {
			continue
		}
		if record.Causes.IsZero() && record.Commit != "" && record.Commit != revision.Commit {
			return Causes{Commits: []Cause{{Commit: record.Commit, Subject: record.Subject, Author: record.Author}}}
		}
		return record.Causes
	}
	return Causes{}
}
