package review

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/route"
)

// This file predicts the route on which barriers take the nodes from one revision to another.

// Step is a commit that the nodes run on their way to the later revision.
type Step struct {
	Commit  string `json:"commit"`
	Subject string `json:"subject"`
	// Barrier is the commit that no node starts before all of them run the step.
	Barrier string `json:"barrier"`

	// revertedChange says that the step has a change which a later commit reverts. It is empty if there is none.
	revertedChange string
}

// mergeResult stands for the commit that merges the later revision into the earlier one.
const mergeResult = "merge"

// reviewSteps adds the steps between two revisions to the report of the direct change. If there are any, the findings of
// the guards are replaced by those for each hop.
func (e *Engine) reviewSteps(ctx context.Context, old, next *Fleet, report *Report) error {
	history, hasCommits := openHistory(old.revision, next.revision)
	if !hasCommits {
		return nil
	}
	base, tip := old.revision.commit, history.tip
	graph, err := history.readMergedGraph(ctx, base)
	if errors.Is(err, gitsrc.ErrShallowHistory) {
		report.Warnings = append(report.Warnings, newHistoryFinding("barriers are not checked, because the clone lacks a part of the history; run git fetch --unshallow"))
		return nil
	}
	if _, isRelated := graph.Commits[base.Hash]; err != nil || !isRelated {
		return err
	}
	commits := &commitRenderer{ctx: ctx, engine: e, tip: tip, fleets: map[string]*Fleet{base.Hash: old, mergeResult: next}}
	planned, err := route.Plan(route.Input{Graph: graph, Repository: commits, Running: base.Hash, RunningContent: commits.Content(base.Hash)})
	if err = cmp.Or(commits.err, err); err != nil {
		return err
	}
	for _, step := range planned.Steps {
		report.Steps = append(report.Steps, newStep(graph, planned, step))
	}
	if len(planned.Steps) > 0 {
		commits.checkHops(old, planned.Steps, report)
	}
	for _, step := range report.Steps {
		if step.revertedChange != "" {
			report.Warnings = append(report.Warnings, newHistoryFinding(step.revertedChange))
		}
	}
	addNotices(report, slices.Concat(planned.Notices, history.findEarlierCancellations(ctx, base, graph)))
	return commits.err
}

func newStep(graph gitsrc.Graph, planned route.Route, step route.Step) Step {
	result := Step{Commit: step.Commit, Subject: graph.Commits[step.Commit].Subject, Barrier: step.Barrier}
	if change, revert := planned.FindRevertedChange(step); change != "" {
		result.revertedChange = fmt.Sprintf("nodes would run commit %s as part of the step %.12s, although commit %s reverts it; %s",
			change, step.Commit, revert, route.AdviseCancellation(step.Barrier))
	}
	return result
}

// addNotices refuses a change that merges steps, unless it says so with a cancellation.
func addNotices(report *Report, notices []route.Notice) {
	var refusals, warnings findingSet
	for _, notice := range notices {
		// A branch that is protected or tagged cannot be rebased.
		advice := fmt.Sprintf(`; otherwise, %s; to accept this, add a commit with the trailer "Cancel-Barrier: %.12s"`, route.RepeatAdvice, notice.Step.Barrier)
		switch notice.Kind {
		case route.Squashed:
			refusals.add(Finding{Message: notice.Message() + "; keep one commit for each step if you can" + advice})
		case route.Diverged:
			refusals.add(Finding{Message: notice.Message() + "; rebase the branch if you can" + advice})
		case route.Canceled, route.Unverified:
			warnings.add(Finding{Message: notice.Message()})
		}
	}
	report.Refusals = append(report.Refusals, refusals.list()...)
	report.Warnings = append(report.Warnings, warnings.list()...)
}

func newHistoryFinding(message string) Finding { return Finding{Nodes: []string{}, Message: message} }

// unreadCommits is a route.Repository that accepts every commit. Unlike a node, a review does not stop at the first problem
// on a route, and has no keys with which to verify it.
type unreadCommits struct{}

func (unreadCommits) Content(string) string      { return "" }
func (unreadCommits) IsAncestor(string) bool     { return false }
func (unreadCommits) Verify(route.Step) error    { return nil }
func (unreadCommits) Render(route.Step) error    { return nil }
func (unreadCommits) CheckHop(_, _ string) error { return nil }

// commitRenderer renders the commits of a route for the targets of the later revision.
type commitRenderer struct {
	unreadCommits
	ctx    context.Context
	engine *Engine
	tip    *gitsrc.Commit
	fleets map[string]*Fleet
	// err is the first failure that is not a problem in the repository.
	err error
}

// Content identifies the manifests of all targets.
func (r *commitRenderer) Content(commit string) string {
	fleet := r.render(commit)
	if fleet == nil {
		return ""
	}
	var content strings.Builder
	for _, result := range fleet.Results {
		if result.Err != nil {
			return ""
		}
		content.WriteString(result.Manifests.Digest())
	}
	return content.String()
}

// render returns nil after a failure.
func (r *commitRenderer) render(hash string) *Fleet {
	if r.fleets[hash] == nil && r.err == nil {
		r.fleets[hash], r.err = r.renderAncestor(hash)
	}
	return r.fleets[hash]
}

func (r *commitRenderer) renderAncestor(hash string) (*Fleet, error) {
	commit, err := r.tip.Ancestor(r.ctx, hash)
	if err != nil {
		return nil, err
	}
	last := r.fleets[mergeResult]
	fleet, err := r.engine.renderLike(r.ctx, NewRevision(sanitize.ShortHash(hash), commit).InCluster(last.revision.dir), last)
	if err != nil {
		return nil, err
	}
	// A node applies the overrides of the newest commit to every step.
	fleet.File.Overrides = slices.Concat(fleet.File.Overrides, last.File.Overrides)
	return fleet, nil
}

// checkHops checks that each step renders, and passes each hop to the guards.
func (r *commitRenderer) checkHops(old *Fleet, steps []route.Step, report *Report) {
	all := &comparison{before: old}
	var invalid []Finding
	from := old
	for i, step := range append(slices.Clone(steps), route.Step{Commit: mergeResult}) {
		to := r.render(step.Commit)
		if to == nil {
			return
		}
		var barriers []string
		for _, end := range slices.Backward(steps[max(0, i-1):min(i+1, len(steps))]) {
			barriers = append(barriers, end.Barrier)
		}
		if step.Commit != mergeResult {
			invalid = append(invalid, findStepErrors(to, step)...)
		}
		all.before = from
		all.after = to
		all.transitions = newComparison(from, to).transitions
		all.hop = &hop{from: from.revision.Name, to: to.revision.Name, barriers: barriers}
		checkGuards(all)
		checkKeys(all)
		checkIrreversibleSteps(all)
		from = to
	}
	report.Warnings = append(report.Warnings[:len(report.Warnings)-report.hopWarnings], all.hopWarnings.list()...)
	report.Refusals = append(all.refusals.list(), invalid...)
	report.Overridden = all.overridden.list()
	report.suppressed = all.suppressed
	report.Irreversible = all.irreversible.list()
	report.Warnings = append(report.Warnings, newHistoryFinding("squashing these commits would merge their steps; "+
		"merge or rebase them, or open one pull request for each step"))
}

// hop is a change to or from a step.
type hop struct {
	from, to string
	// barriers lists the barriers of the steps at its ends.
	barriers []string
}

// findStepErrors returns the reasons why nodes cannot run a step.
func findStepErrors(fleet *Fleet, step route.Step) []Finding {
	c := newComparison(nil, fleet)
	checkRendering(c)
	checkPods(c)
	findings := c.errors.list()
	for i := range findings {
		findings[i].Revision = fleet.revision.Name
		findings[i].Message += "; nodes must run this commit before a barrier: correct it or, " + route.AdviseCancellation(step.Barrier)
	}
	return findings
}
