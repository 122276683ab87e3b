package guard

import (
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/shell"
	"github.com/perch-gitops/perch/nodeselect"
)

// Cause is the reason a change was attempted. It determines the advice in a refusal.
type Cause int

// These are the possible causes of a change.
const (
	CauseCommit      Cause = iota // The revision comes from Git.
	CauseDriftRepair              // The change reverts manual edits.
	CauseRollback                 // An operator ran `perch rollback`.
)

// Error reports that a change was refused before anything was written.
type Error struct {
	// Objections has at least one element.
	Objections []Objection
	Cause      Cause
	// ContentID identifies the content of the commit. If it is empty, the message suggests no override that is
	// limited to one commit.
	ContentID string
	// ExistingOverrides holds the overrides that the change already has. Running `perch rollback --override` again
	// replaces them, so the suggested command must repeat them.
	ExistingOverrides []nodeselect.Override
}

// NewError combines objections into an *Error. It returns nil if there are none.
func NewError(objections []Objection) error {
	if len(objections) == 0 {
		return nil
	}
	return &Error{Objections: objections}
}

// Error returns a message that starts with the quickest remedies, because logs and terminals may truncate the rest. One
// line per objection follows, and then the overrides in a form that can be copied.
func (e *Error) Error() string {
	return e.headline() + "\n" + e.Details()
}

// Details returns the objections and the overrides, without the first line of the message.
func (e *Error) Details() string {
	var lines []string
	for _, o := range e.Objections {
		lines = append(lines, "- "+o.String())
	}
	overrides := e.suggestedOverrides()
	switch {
	case len(overrides) == 0:
	case e.Cause == CauseRollback:
		command := "perch rollback"
		for _, override := range slices.Concat(e.ExistingOverrides, overrides) {
			command += " --override " + shell.Quote(fmt.Sprintf("%s: %s", override.Guard, override.Of))
		}
		lines = append(lines, "to force this rollback, run:", command)
	default:
		lines = append(lines, "to force this change, add the following to the fleet file perch.yaml (merge it with any existing overrides):", "overrides:")
		for _, override := range overrides {
			// Go's quoted strings are valid YAML, because double-quoted YAML strings support the same escapes.
			lines = append(lines, fmt.Sprintf("- guard: %s\n  of: %q", override.Guard, override.Of))
		}
	}
	return strings.Join(lines, "\n")
}

// ListRules returns the names of the rules that object, each once.
func (e *Error) ListRules() (names []string) {
	for _, o := range e.Objections {
		names = lists.AppendUnique(names, o.Rule.Name)
	}
	return names
}

func (e *Error) headline() string {
	const refused = "change refused, nothing was changed; "
	needsOtherChange := slices.ContainsFunc(e.Objections, func(o Objection) bool { return !o.Rule.ClearsByItself })
	hasOverrides := len(e.suggestedOverrides()) > 0
	switch {
	case e.Cause == CauseRollback && needsOtherChange:
		return refused + "run `perch release` to cancel the rollback, or use --override to force it:"
	case e.Cause == CauseRollback:
		return refused + "the rollback will start once this is resolved, unless you cancel it with `perch release`:"
	case !needsOtherChange:
		return refused + "it is retried on every sync and will start once this is resolved:"
	case e.Cause == CauseDriftRepair && !hasOverrides:
		return refused + "manual edits stay in place until this is resolved:"
	case !hasOverrides:
		return refused + "push a revert or a fix:"
	case e.Cause == CauseDriftRepair:
		return refused + "manual edits stay in place until this is resolved or overridden:"
	default:
		return refused + "push a revert, a fix or, if the change is intended, the overrides below:"
	}
}

// suggestedOverrides returns the narrowest override for each objection that needs one.
func (e *Error) suggestedOverrides() []nodeselect.Override {
	var overrides []nodeselect.Override
	for _, o := range e.Objections {
		override := o.Override()
		// The overrides of a rollback expire with its hold, so they need not be limited to a commit's content.
		needsLimit := o.Rule.IsLimited() && e.Cause != CauseRollback
		if o.Rule.Scope == ScopeNone || (needsLimit && e.ContentID == "") {
			continue
		}
		if needsLimit {
			override = limitOverride(override, e.ContentID)
		}
		overrides = lists.AppendUnique(overrides, override)
	}
	return overrides
}
