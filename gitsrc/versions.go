package gitsrc

import (
	"fmt"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
)

// maxAcceptedVersions limits the number of versions stored in Accepted.Versions.
const maxAcceptedVersions = 100

// versionFromTag returns the version in a tag name, so that v1.2.3 and 1.2.3 are the same version. Build metadata is
// kept because it distinguishes releases.
func versionFromTag(tag string) string {
	return strings.TrimPrefix(strings.TrimPrefix(tag, "refs/tags/"), "v")
}

// versionEntries returns the accepted versions in the form "refs/tags/v1.2.3=COMMIT", newest first.
func (a Accepted) versionEntries() []string {
	all := strings.Fields(a.Versions)
	// Records that predate the Versions field have only Tag.
	if a.Tag != "" {
		all = append([]string{a.Tag + "=" + a.Commit}, all...)
	}
	return all
}

// withVersion returns Versions with the given version added, replacing any previous entry for it.
func (a Accepted) withVersion(tag, commit string) string {
	all := []string{tag + "=" + commit}
	seen := map[string]bool{versionFromTag(tag): true}
	for _, entry := range a.versionEntries() {
		name, _, _ := strings.Cut(entry, "=")
		if version := versionFromTag(name); !seen[version] && len(all) < maxAcceptedVersions {
			seen[version] = true
			all = append(all, entry)
		}
	}
	return strings.Join(all, " ")
}

// checkTagMoved returns a Refusal if the version was previously accepted with a different commit, regardless of how its
// tag is spelled and of the versions accepted since.
func (a Accepted) checkTagMoved(candidate plumbing.Hash, tag string) *Refusal {
	for _, entry := range a.versionEntries() {
		name, commit, _ := strings.Cut(entry, "=")
		switch {
		case versionFromTag(name) != versionFromTag(tag):
			continue
		case commit == candidate.String():
			return nil
		case name == tag:
			return &Refusal{ReasonTagMoved, candidate.String(), fmt.Sprintf("tag %s was moved; it previously pointed to %s", tag, commit)}
		}
		return &Refusal{ReasonTagMoved, candidate.String(), fmt.Sprintf("tag %s has the same version as %s, "+
			"which pointed to a different commit (%s)", tag, name, commit)}
	}
	return nil
}
