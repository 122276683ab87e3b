package review

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/guard"
)

// This file finds the earlier commits that new overrides let through. A node that has refused a commit does not run the earlier
// revision of a review, so the change between the two revisions is not the change that it would make.

// maxRefusalDistance is the number of earlier changes among which a refused one is searched.
const maxRefusalDistance = 20

// maxListedEffects limits the Pods that a finding names.
const maxListedEffects = 10

// Unblocked is an earlier commit that a new override lets through.
type Unblocked struct {
	Override nodeselect.Override `json:"override"`
	// Commit is empty if none was found.
	Commit  string `json:"commit,omitempty"`
	Subject string `json:"subject,omitempty"`
	// IsRefused is true if the repository shows that the nodes refuse the commit. Unless barriers follow that commit, the report
	// then has the changes from the one before it. Otherwise only the nodes know whether Pods restart.
	IsRefused bool     `json:"refused"`
	Nodes     []string `json:"nodes"`

	// effects describes the changes of the commit to the Pods.
	effects []string
	// precedesBarrier is true if the nodes would run steps between the refused commit and the earlier revision.
	precedesBarrier bool
}

// refusalSearch walks back from the earlier revision of a review.
type refusalSearch struct {
	next *Fleet
	// running is the earlier revision, with the manifests that the refusing nodes still run.
	running *Fleet
	// pending holds the new overrides whose change has not been found.
	pending []nodeselect.Override
	// earlier holds the overrides of the commits that the search has passed. No node has refused what they allow.
	earlier []nodeselect.Override
	// successors holds, for each target, the result of the commit after the current one, skipping those that do not render.
	successors map[targetID]successor
	// lastChange is the newest commit that changes a Pod, without an override.
	lastChange Unblocked
	found      []Unblocked
	// hasSteps is true if barriers divide the way from the current commit to the earlier revision.
	hasSteps bool
}

type successor struct {
	Result
	revision Revision
}

// findUnblocked returns a copy of old with the manifests that the nodes run, and the commits that the new overrides of next let
// through. It omits an override that only concerns the change between the two.
func (e *Engine) findUnblocked(ctx context.Context, old, next *Fleet) (running *Fleet, found []Unblocked, err error) {
	direct := newComparison(old, next)
	s := refusalSearch{next: next, running: new(*old), successors: map[targetID]successor{}}
	s.pending = listUnexplainedOverrides(direct)
	s.running.Results = slices.Clone(old.Results)
	history := clusterHistory{dir: next.revision.dir, git: old.revision.git}
	for current, distance := old, 0; distance < maxRefusalDistance && s.needsHistory(); distance++ {
		s.pass(current)
		if history.git == nil {
			break
		}
		commit := history.goBack(ctx, current.revision.Commit, 1)
		if commit == nil || commit.Hash == current.revision.Commit {
			break
		}
		revision := NewRevision(sanitize.ShortHash(commit.Hash), commit).InCluster(history.dir)
		if current, err = e.renderLike(ctx, revision, next); err != nil {
			break // A partial clone lacks the files of older commits.
		}
		s.hasSteps = history.hasSteps(ctx, commit, old.revision.commit)
		s.inspect(current)
	}
	for _, override := range s.pending {
		unblocked := Unblocked{}
		if len(direct.transitions) == 0 {
			unblocked = s.lastChange
		}
		unblocked.Override = override
		s.found = append(s.found, unblocked)
	}
	for i := range s.found {
		s.found[i].Override.Reason = s.found[i].Override.FormatReason()
		s.found[i].Nodes = append([]string{}, s.found[i].Nodes...)
	}
	return s.running, s.found, context.Cause(ctx)
}

// listUnexplainedOverrides returns the overrides that a change adds, apart from those that lift an objection to the change itself.
// Another name or reason does not make an override new.
func listUnexplainedOverrides(c *comparison) []nodeselect.Override {
	if c.before.FileErr != nil {
		return nil
	}
	added := slices.DeleteFunc(slices.Clone(c.after.File.Overrides), func(override nodeselect.Override) bool {
		return guard.CheckName(override.Guard) != nil || c.hadOverride(override)
	})
	if len(added) > 0 {
		checkGuards(c)
	}
	return slices.DeleteFunc(added, c.hasSuppressedWith)
}

// hadOverride reports whether the earlier revision has an override under any of its names.
func (c *comparison) hadOverride(override nodeselect.Override) bool {
	earlier := c.before.File.Overrides
	return guard.HasOverride(earlier, override) || slices.ContainsFunc(c.before.listValidResults(), func(r Result) bool {
		earlierForms := guard.StoredOverrides(earlier, r.Manifests)
		isEarlier := func(form nodeselect.Override) bool { return guard.HasOverride(earlierForms, form) }
		return slices.ContainsFunc(guard.StoredOverrides([]nodeselect.Override{override}, r.Manifests), isEarlier)
	})
}

// needsHistory reports whether an earlier commit may reveal more. No prediction matches an override for one content.
func (s *refusalSearch) needsHistory() bool {
	return slices.ContainsFunc(s.pending, func(override nodeselect.Override) bool {
		return s.lastChange.Commit == "" || !slices.ContainsFunc(guard.FindRules(override), (*guard.Rule).IsLimited)
	})
}

// pass records a commit before the search moves to its predecessor.
func (s *refusalSearch) pass(commit *Fleet) {
	s.earlier = append(s.earlier, commit.File.Overrides...)
	for _, result := range commit.listValidResults() {
		s.successors[result.id()] = successor{Result: result, revision: commit.revision}
	}
}

// inspect finds the targets that are stuck at a commit until a pending override applies.
func (s *refusalSearch) inspect(commit *Fleet) {
	predictor := newPredictor(commit)
	findRefusals := func(t transition) []guard.Objection { return guard.RemoveOverridden(predictor.check(t), s.earlier) }
	isLastChange := s.lastChange.Commit == ""
	var resolved []nodeselect.Override
	for _, result := range commit.listValidResults() {
		later, hasLater := s.successors[result.id()]
		if !hasLater || later.Manifests.Digest() == result.Manifests.Digest() {
			continue
		}
		hop := newTransition(result, later.Result)
		if isLastChange {
			s.lastChange.add(later.revision, hop)
		}
		i := slices.IndexFunc(s.next.Results, func(r Result) bool { return r.id() == result.id() && r.Err == nil })
		refusals := findRefusals(hop)
		if i < 0 || len(refusals) == 0 {
			continue
		}
		if !s.hasSteps { // The node makes all changes since then at once.
			refusals = findRefusals(newTransition(result, s.next.Results[i]))
		}
		for _, override := range s.pending {
			if slices.ContainsFunc(refusals, func(o guard.Objection) bool { return isOverridden(o, override) }) {
				if !s.hasSteps {
					s.running.Results[i] = result // All revisions of a review have the same targets.
				}
				s.recordRefusal(override, later.revision).add(later.revision, hop)
				resolved = append(resolved, override)
			}
		}
	}
	s.pending = slices.DeleteFunc(s.pending, func(o nodeselect.Override) bool { return slices.Contains(resolved, o) })
}

func (s *refusalSearch) recordRefusal(override nodeselect.Override, refused Revision) *Unblocked {
	i := slices.IndexFunc(s.found, func(u Unblocked) bool { return u.Override == override && u.Commit == refused.Commit })
	if i < 0 {
		i = len(s.found)
		s.found = append(s.found, Unblocked{Override: override, IsRefused: true, precedesBarrier: s.hasSteps})
	}
	return &s.found[i]
}

// add records the change that a commit makes to a target.
func (u *Unblocked) add(commit Revision, t transition) {
	u.Commit = commit.Commit
	u.Subject = commit.Subject
	if t.IsNode() {
		u.Nodes = append(u.Nodes, t.Node.Name)
	}
	for _, change := range diffManifests(t.before, t.after) {
		u.effects = lists.AppendUnique(u.effects, "Pod "+change.Pod()+" "+explain.DescribeChange(change).Effect())
	}
}

func (u Unblocked) toFinding() Finding {
	finding := Finding{Nodes: u.Nodes, Message: "the new override " + u.Override.String()}
	commit := fmt.Sprintf("commit %.12s (%s)", u.Commit, u.Subject)
	effects := strings.Join(lists.Abbreviate(u.effects, maxListedEffects, "and %d more change"), ", ")
	if u.precedesBarrier {
		finding.Message += fmt.Sprintf(" lets the refused %s through, with which %s; its nodes then follow the later barriers, "+
			"so compare with %.12s~1 to see all changes", commit, effects, u.Commit)
		finding.Reason = u.Override.Reason
		return finding
	}
	if u.IsRefused {
		finding.Message += " lets the refused " + commit + " through, so its nodes are compared with the commit before that one"
		return finding // The finding about the suppressed refusal has the reason.
	}
	refusal := "a refusal"
	if rules := guard.NameRules(u.Override); rules != "" {
		refusal += " by the rule " + rules
	}
	finding.Message += " may suppress " + refusal + " that depends on an earlier commit or on the state of a node"
	if u.Commit != "" {
		finding.Message += "; the last change to Pods is " + commit + ", and where a node has refused it, " + effects +
			"; a node that has refused an earlier commit also restarts the Pods that have changed since"
	}
	finding.Reason = u.Override.Reason
	return finding
}
