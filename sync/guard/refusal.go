package guard

import (
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/nodeselect"
)

// Cause is the reason why a change was attempted. It decides which advice a refusal gives.
type Cause int

// The causes of a change.
const (
	ByCommit      Cause = iota // Git names the revision.
	ByDriftRepair              // The change would undo manual edits.
	ByRollback                 // An operator ran `perch rollback`.
)

// Error is a change that is refused. Nothing was written.
type Error struct {
	Objections []Objection // at least one
	Cause      Cause
	// ContentID identifies the content of the commit. If it is empty, no override for a condition of the node is offered for the fleet file.
	ContentID string
	// Given are the overrides that the change already has. A repeated `perch rollback --override` replaces them, so it has to name them again.
	Given []nodeselect.Override
}

// Refusal makes one error of all objections; nil where there are none.
func Refusal(objections []Objection) error {
	if len(objections) == 0 {
		return nil
	}
	return &Error{Objections: objections}
}

// Error begins with the shortest ways out, since logs and screens may cut the rest. Then it gives a line for each objection, and the overrides, ready
// to be copied.
func (e *Error) Error() string {
	lines := []string{e.headline()}
	for _, o := range e.Objections {
		lines = append(lines, "- "+o.String())
	}
	overrides := e.offeredOverrides()
	switch {
	case len(overrides) == 0:
	case e.Cause == ByRollback:
		command := "perch rollback"
		for _, override := range slices.Concat(e.Given, overrides) {
			command += " --override " + shellQuote(fmt.Sprintf("%s: %s", override.Guard, override.Of))
		}
		lines = append(lines, "to force this rollback, run:", command)
	default:
		lines = append(lines, "to make it all the same, add to perch.yaml (under overrides, if it has some):", "overrides:")
		for _, override := range overrides {
			// What Go quotes, YAML reads: in double quotes they have the same escapes.
			lines = append(lines, fmt.Sprintf("- guard: %s\n  of: %q", override.Guard, override.Of))
		}
	}
	return strings.Join(lines, "\n")
}

func (e *Error) headline() string {
	const refused = "this change is refused, nothing was changed; "
	isAboutChange := slices.ContainsFunc(e.Objections, func(o Objection) bool { return !isCondition(o.Guard, o.Of) })
	switch {
	case e.Cause == ByRollback && isAboutChange:
		return refused + "`perch release` cancels the rollback, and --override forces it:"
	case e.Cause == ByRollback:
		return refused + "the rollback begins once this is resolved, unless `perch release` cancels it:"
	case !isAboutChange:
		return refused + "it is retried at each sync, and begins once this is resolved:"
	case e.Cause == ByDriftRepair:
		return refused + "manual edits stay in place until this is resolved or overridden:"
	default:
		return refused + "push a revert, or, if it is meant, the overrides below:"
	}
}

// offeredOverrides returns the narrowest override for each objection that needs one.
func (e *Error) offeredOverrides() []nodeselect.Override {
	var overrides []nodeselect.Override
	for _, o := range e.Objections {
		override := nodeselect.Override{Guard: o.Guard, Of: o.Of}
		// The overrides of a rollback end with its hold, so they need no limit.
		needsLimit := isCondition(o.Guard, o.Of) && e.Cause != ByRollback
		if o.IsTransient || needsLimit && e.ContentID == "" {
			continue
		}
		if needsLimit {
			override.Of += contentSeparator + e.ContentID
		}
		if !slices.Contains(overrides, override) {
			overrides = append(overrides, override)
		}
	}
	return overrides
}

// shellQuote returns text as one word of a POSIX shell.
func shellQuote(text string) string {
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
