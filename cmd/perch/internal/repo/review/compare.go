package review

import (
	"cmp"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
)

// Report is the result of checking a revision, and the change to it.
type Report struct {
	// Nodes is the number of nodes that were checked. It is zero without an inventory.
	Nodes int
	// Skipped lists the workers in kubectl output that do not appear to run perch. They are not counted in Nodes.
	Skipped []string
	// Revisions is the number of distinct manifest sets of the nodes, and Pods is their total number of Pods.
	Revisions, Pods int
	// Groups lists the rollout groups in order. It is empty if the fleet file defines no rollout.
	Groups []Group
	// Results is like Fleet.Results, but includes the errors that the checks have found.
	Results []Result
	// Steps lists the commits that barriers make the nodes run between the two revisions.
	Steps []Step
	// RepositoryErr is a problem in the fleet file or the base. It is also part of Errors.
	RepositoryErr error

	Errors   []Finding
	Warnings []Finding
	// Refusals lists the changes that the nodes would refuse.
	Refusals []Finding
	// Overridden lists the refusals that an override suppresses, and the other overrides that the change adds.
	Overridden []Finding
	// Unblocked lists the earlier commits that new overrides let through, or may. Only Engine.Review finds them.
	Unblocked []Unblocked
	// Irreversible lists the parts of the change that a revert does not undo.
	Irreversible []Finding
	// Downtimes lists the downtimes that the change causes. Without an earlier revision, it lists the downtimes that a
	// setting could reduce.
	Downtimes []Downtime

	// EarlierErrors lists the reasons why the earlier revision does not render.
	// They are only warnings, so that an overlay that was already broken does not fail the pull request that fixes it.
	EarlierErrors []Finding
	// NotCompared lists the targets whose change is unknown because of those errors.
	NotCompared []Target

	transitions []transition
	// suppressed holds the objections that an override has matched.
	suppressed []guard.Objection
	// changedFields is the value of Changes.FleetFile.
	changedFields []string
	// settingChanges is the value of Changes.AgentSettings.
	settingChanges []SettingsChange
	// reassignedOverlays is a part of UnlistedChanges.Overlays.
	reassignedOverlays []string
	// hopWarnings counts the last Warnings, which do not apply if barriers divide the change.
	hopWarnings int
}

// IsValid reports whether the nodes would accept the revision.
func (r Report) IsValid() bool { return len(r.Errors)+len(r.Refusals) == 0 }

// Compare runs all checks on after, and on the change to it from before, which may be nil. It modifies neither, so a
// series of commits is checked with one call for each step. A target that before lacks is taken to have had no Pods.
func Compare(before, after *Fleet) (Report, error) {
	c := newComparison(before, after)
	var knownAdvice []Finding
	for _, check := range checks {
		if check.isAdvice && before != nil && (after.options.OnlyNewAdvice || after.options.MarkKnownAdvice) {
			earlier := newComparison(nil, before.withOwnNodes())
			check.run(earlier)
			knownAdvice = append(knownAdvice, earlier.warnings.list()...)
		}
		check.run(c)
	}
	c.warnings.markKnown(knownAdvice)
	c.warnings.omitsKnown = after.options.OnlyNewAdvice
	return c.toReport()
}

// comparison holds the input and the findings of the checks.
type comparison struct {
	// before is nil if only one revision is checked.
	before, after *Fleet
	transitions   []transition
	notCompared   []Target
	// hop is set if the transitions are only a part of the change.
	hop *hop

	errors, warnings, refusals, overridden, irreversible findingSet
	// hopWarnings holds the warnings that assume that the nodes make the change at once.
	hopWarnings findingSet

	repositoryErr error
	errByTarget   map[targetID]error
	// suppressed holds the objections that an override has matched.
	suppressed []guard.Objection
}

// transition is a target whose manifests differ between the revisions. Either set may be empty.
type transition struct {
	Target
	before, after render.Manifests
	// key is equal for transitions between the same manifests.
	key string
}

func newTransition(old, next Result) transition {
	key := old.Manifests.Digest() + next.Manifests.Digest()
	return transition{Target: next.Target, before: old.Manifests, after: next.Manifests, key: key}
}

func newComparison(before, after *Fleet) *comparison {
	c := &comparison{before: before, after: after, errByTarget: map[targetID]error{}}
	if before == nil {
		return c
	}
	earlier := map[targetID]Result{}
	for _, result := range before.Results {
		earlier[result.id()] = result
	}
	for _, next := range after.listValidResults() {
		old := earlier[next.id()]
		if !before.isComparable(old) {
			c.notCompared = append(c.notCompared, next.Target)
			continue
		}
		if old.Manifests.Digest() != next.Manifests.Digest() {
			c.transitions = append(c.transitions, newTransition(old, next))
		}
	}
	return c
}

func (c *comparison) addRepositoryError(err error) {
	c.repositoryErr = err
	c.errors.addError("", err)
}

func (c *comparison) addError(target Target, err error) {
	c.errByTarget[target.id()] = err
	if target.IsNode() {
		c.errors.addError(target.Node.Name, err)
	} else {
		c.errors.addError("", err)
	}
}

func (c *comparison) toReport() (Report, error) {
	nodes := c.after.selection.nodes
	r := Report{
		Nodes:         len(nodes),
		Skipped:       c.after.selection.skipped,
		RepositoryErr: c.repositoryErr,
		Errors:        c.errors.list(),
		Warnings:      append(c.warnings.list(), c.hopWarnings.list()...),
		hopWarnings:   len(c.hopWarnings.list()),
		Refusals:      c.refusals.list(),
		Overridden:    c.overridden.list(),
		Irreversible:  c.irreversible.list(),
		Downtimes:     c.estimateDowntimes(),
		NotCompared:   c.notCompared,
		transitions:   c.transitions,
		suppressed:    c.suppressed,
	}
	digests := map[string]bool{}
	for _, result := range c.after.Results {
		if result.IsNode() && result.Err == nil {
			digests[result.Manifests.Digest()] = true
			r.Pods += len(result.Manifests)
		}
		result.Err = cmp.Or(result.Err, c.errByTarget[result.id()])
		r.Results = append(r.Results, result)
	}
	r.Revisions = len(digests)
	if c.before != nil {
		earlier := newComparison(nil, c.before)
		checkRendering(earlier)
		explainEarlierAgentSettings(earlier)
		r.EarlierErrors = earlier.errors.list()
		r.changedFields = listChangedFields(c.before, c.after)
		r.settingChanges = listSettingsChanges(c.before, c.after)
		r.reassignedOverlays = listReassignedOverlays(c.before, c.after)
	}
	var err error
	r.Groups, err = assignGroups(c.after.File, nodes)
	return r, err
}

// DescribeNotCompared returns a warning for the targets in NotCompared.
func (r Report) DescribeNotCompared() []Finding {
	var found findingSet
	for _, target := range r.NotCompared {
		found.addFor(target, Finding{Message: "the repository is invalid at this revision, so later changes cannot be checked " +
			"against the guards; run perch diff for details"})
	}
	return found.list()
}
