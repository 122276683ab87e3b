package lifecycle

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// Culprits identifies the commits that have made a change, because a node may apply several at once.
// It holds nothing but abbreviated hashes, so it may be published.
type Culprits struct {
	// Commits lists them, newest first.
	Commits []string `json:"commits,omitempty"`
	// Range is set instead if they are unknown. It has the form BASE..HEAD.
	Range string `json:"range,omitempty"`
}

var hashOrRangePattern = regexp.MustCompile(`^[0-9a-f]{1,12}(\.\.[0-9a-f]{1,12})?$`)

// maxCulprits exceeds the number of commits that a node compares.
const maxCulprits = 100

// FormatRevert returns the command, in backquotes, that undoes the change to a commit.
func (c Culprits) FormatRevert(commit string) string {
	if log := c.LogCommand(); log != "" {
		return "`git revert` with the culprit from `" + log + "`"
	}
	return "`" + cmp.Or(c.RevertCommand(), "git revert "+sanitize.ShortHash(commit)) + "`"
}

// RevertCommand returns the command that reverts Commits, or an empty string. Like LogCommand, it ignores anything but hashes,
// because another node may have published the value, and a person pastes the result into a shell.
func (c Culprits) RevertCommand() string {
	isMalformed := func(hash string) bool { return !hashOrRangePattern.MatchString(hash) || strings.Contains(hash, ".") }
	if len(c.Commits) == 0 || len(c.Commits) > maxCulprits || slices.ContainsFunc(c.Commits, isMalformed) {
		return ""
	}
	return "git revert " + strings.Join(c.Commits, " ")
}

// LogCommand returns the command that lists Range, or an empty string. A range may include the work of other teams, so it is not
// reverted as a whole.
func (c Culprits) LogCommand() string {
	if !hashOrRangePattern.MatchString(c.Range) {
		return ""
	}
	return "git log " + c.Range
}
