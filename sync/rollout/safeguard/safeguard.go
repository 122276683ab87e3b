// Package safeguard declares the checks that come before a change, and the changes to which each of them applies.
//
// The table in checks.go is the only place where a check depends on the kind of a change, on its source or on --alone. A
// condition that needs evidence from the node stays in the check's own function, in package rollout.
package safeguard

import (
	"slices"

	"github.com/perch-gitops/perch/sync/state"
)

// Check is one row of the table in checks.go.
type Check struct {
	// Name identifies the check in the documentation and in tests.
	Name string
	// Summary is a noun phrase for the architecture page, and for the help of --alone.
	Summary string
	// Kinds lists the kinds of change to which the check applies.
	Kinds []state.ChangeKind
	// IsOnlyForGit exempts a change whose target is a stored revision.
	IsOnlyForGit bool
	// IsWaivedAlone exempts a change for which an operator has passed --alone.
	IsWaivedAlone bool
}

// Change holds the properties of a change that select its checks.
type Change struct {
	Kind    state.ChangeKind
	Source  state.Source
	IsAlone bool
}

// AppliesTo reports whether a change must pass the check.
func (c *Check) AppliesTo(change Change) bool {
	row := c.read()
	isExemptSource := row.IsOnlyForGit && change.Source != state.SourceGit
	return slices.Contains(row.Kinds, change.Kind) && !isExemptSource && !c.IsWaived(change.IsAlone)
}

// IsWaived reports whether --alone lifts the check. It serves the checks that run before the kind of a change is known.
func (c *Check) IsWaived(isAlone bool) bool { return isAlone && c.read().IsWaivedAlone }

// read returns the cells of the row. The mutants of the table change them here.
func (c *Check) read() Check { return *c }

// List returns all checks, in the order in which a commit meets them.
func List() []*Check { return slices.Clone(allChecks) }

var allChecks []*Check

// define adds a check to the table.
func define(c Check) *Check {
	allChecks = append(allChecks, &c)
	return &c
}
