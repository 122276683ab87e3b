package lifecycle

import (
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// Culprits identifies the commits that have made a change, if the node applied several at once. It is zero if the applied
// commit is the only one. It holds nothing but abbreviated hashes, so it may be published.
type Culprits struct {
	// Commits lists them, newest first.
	Commits []string `json:"commits,omitempty"`
	// Range is set instead if they are unknown. It has the form BASE..HEAD.
	Range string `json:"range,omitempty"`
}

var hashOrRangePattern = regexp.MustCompile(`^[0-9a-f]{1,12}(\.\.[0-9a-f]{1,12})?$`)

// maxCulprits exceeds the number of commits that a node compares.
const maxCulprits = 100

// FormatRevert returns the command, in backquotes, that undoes the change to a commit. It ignores anything but hashes,
// because another node may have published the value, and a person pastes the result into a shell.
func (c Culprits) FormatRevert(commit string) string {
	isMalformed := func(hash string) bool { return !hashOrRangePattern.MatchString(hash) || strings.Contains(hash, ".") }
	switch {
	case hashOrRangePattern.MatchString(c.Range): // It may include the work of other teams, so it is not reverted as a whole.
		return "`git revert` with the culprit from `git log " + c.Range + "`"
	case len(c.Commits) == 0, len(c.Commits) > maxCulprits, slices.ContainsFunc(c.Commits, isMalformed):
		return "`git revert " + sanitize.ShortHash(commit) + "`"
	}
	return "`git revert " + strings.Join(c.Commits, " ") + "`"
}
