package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/state"
)

// This file selects the commit that a node applies next. Barriers divide the first-parent history into steps. A step
// ends at the parent of the next barrier, or at the newest commit, and a node applies the last commit of every step.

// position describes where a node stands in the history.
type position struct {
	// running is the commit of the confirmed revision. It is empty on a new node.
	running string
	// entered lists other commits whose barriers the node has already passed.
	entered []string
	// cluster provides the commits of the other nodes. It is nil if they are unknown or must not delay this node.
	cluster Neighbors
	// mustProceed is true if the node takes the newest commit when it cannot determine its step.
	mustProceed bool
	// mayBootstrap is true if the node may be about to start the API server that it cannot reach.
	mayBootstrap bool
}

// newPosition returns the position of a node that does not consult its cluster.
func newPosition(stored state.State) position {
	var at position
	if confirmed := stored.Confirmed; confirmed != nil {
		at.running = confirmed.Commit
		// After `perch rollback`, the confirmed commit is the first one that rendered to the revision.
		at.entered = slices.Clone(stored.Facts.Revision(confirmed.Digest).Commits)
	}
	if stored.InProgress != nil {
		at.entered = append(at.entered, stored.InProgress.To.Commit)
	}
	return at
}

// step describes how the revision of a poll relates to the barriers. It is zero if there are none ahead of the node.
type step struct {
	// entry is the barrier that the node must pass before it applies the revision, or nil.
	entry *rule.Barrier
	// next is the barrier that follows the revision's commit. It is empty if that is the newest commit.
	next string
	// laterCommits lists the commits from next to the newest one.
	laterCommits []string
	// undecided explains why the step cannot be determined, in which case the revision must not be applied.
	undecided error
}

func (s step) isZero() bool { return s.entry == nil && s.next == "" && s.undecided == nil }

// isOutdated reports whether the step of a poll must be selected again before it is retried.
func (r PollResult) isOutdated(at position) bool {
	hasFailed := r.Err != nil && r.newest.Commit != ""
	return hasFailed || r.step.undecided != nil || (!r.step.isZero() && r.selectedAt != at.running)
}

// cancelHint returns the advice for a step whose commit cannot be applied.
func (s step) cancelHint() string {
	return fmt.Sprintf("newer commits wait behind the barrier %.12s; to skip ahead to a fix, give the fix the trailer \"Cancel-Barrier: %.12[1]s\"", s.next)
}

// unreachableError reports that a decision needs the cluster, which did not respond.
type unreachableError struct{ err error }

func (e *unreachableError) Error() string {
	return "failed to read the other nodes from the cluster: " + e.err.Error()
}

// lineageCache holds the last history that was read, so that an idle poll neither reads nor downloads it again.
type lineageCache struct {
	head, base string
	lineage    gitsrc.Lineage
	err        error
}

func (p *Poller) readLineage(ctx context.Context, head *gitsrc.Commit, base string) (gitsrc.Lineage, error) {
	if cached := p.lineage; cached.head == head.Hash && cached.base == base {
		return cached.lineage, cached.err
	}
	lineage, err := head.Lineage(ctx, base)
	if err == nil || errors.Is(err, gitsrc.ErrShallowHistory) {
		p.lineage = lineageCache{head: head.Hash, base: base, lineage: lineage, err: err}
	}
	return lineage, err
}

// renderStep replaces the revision of the newest commit with that of the node's next step. The newest fleet file still
// decides how the step is rolled out, so that a later commit can add an override or end a pause.
func (p *Poller) renderStep(ctx context.Context, head *gitsrc.Commit, result PollResult, at position) PollResult {
	next, err := p.selectStep(ctx, head, at)
	isUndecided := errors.Is(err, gitsrc.ErrShallowHistory) || errors.As(err, new(*unreachableError))
	switch {
	case isUndecided && at.mustProceed:
		return result
	case isUndecided:
		result.step.undecided = err
		return result
	case err != nil:
		return PollResult{Err: err, fetch: result.fetch}
	}
	result.step = next
	if next.next == "" {
		return result
	}
	newest := result.Revision
	result.Revision, err = p.renderBarrierParent(ctx, head, next.next, at.running)
	if err != nil {
		result.Err = fmt.Errorf("%w\n%s", err, next.cancelHint())
		return result
	}
	result.Revision.Place = newest.Place
	result.Revision.Windows = newest.Windows
	result.Revision.IgnoresWindows = newest.IgnoresWindows
	result.Revision.Overrides = slices.Concat(result.Revision.Overrides, slices.DeleteFunc(slices.Clone(newest.Overrides), containedIn(result.Revision.Overrides)))
	result.Revision.LaterCommits = next.laterCommits
	return result
}

func containedIn[T comparable](list []T) func(T) bool {
	return func(item T) bool { return slices.Contains(list, item) }
}

func (p *Poller) renderBarrierParent(ctx context.Context, head *gitsrc.Commit, barrier, running string) (state.Revision, error) {
	parent, err := head.BarrierParent(ctx, barrier, running)
	if err != nil {
		return state.Revision{}, err
	}
	return p.renderCached(ctx, parent, &p.stepCache)
}

// selectStep returns the step that follows the node's position.
func (p *Poller) selectStep(ctx context.Context, head *gitsrc.Commit, at position) (step, error) {
	if at.running == head.Hash {
		return step{}, nil
	}
	lineage, err := p.readLineage(ctx, head, at.running)
	if err != nil || (!hasBarrier(lineage.Commits) && !lineage.IsShallow) {
		return step{}, err
	}
	commits := lineage.Commits
	start := findNewest(commits, at.entered)
	isAtRunning := lineage.HasBase && start <= 0
	switch {
	case isAtRunning:
		start = 0
	case start < 0:
		if commits, err = p.skipToCluster(ctx, head, commits, at); err != nil {
			return step{}, err
		}
		start = 0
	}
	commits = commits[start:]
	barrier, err := findBarrier(ctx, commits, 1, at.cluster)
	var result step
	if barrier == 1 && isAtRunning {
		result.entry = &rule.Barrier{Commit: commits[1].Hash, Reached: append(listHashes(commits), at.running)}
		barrier, err = findBarrier(ctx, commits, 2, at.cluster)
	}
	if barrier > 0 {
		result.next = commits[barrier].Hash
		result.laterCommits = listHashes(commits[barrier:])
	}
	return result, err
}

// skipToCluster returns the history from the newest commit that the cluster runs, for a node that has no position in it.
// Without a cluster, the history consists of the newest commit.
func (p *Poller) skipToCluster(ctx context.Context, head *gitsrc.Commit, commits []gitsrc.LineageCommit, at position) ([]gitsrc.LineageCommit, error) {
	onlyHead := commits[len(commits)-1:]
	if at.cluster == nil {
		return onlyHead, nil
	}
	running, err := at.cluster.SampleCommits(ctx)
	if err != nil && !at.mayBootstrap {
		return nil, &unreachableError{err}
	}
	if len(running) == 0 {
		return onlyHead, nil
	}
	if start := findNewest(commits, running); start >= 0 {
		return commits[start:], nil
	}
	lineage, err := p.readLineage(ctx, head, running[0])
	if err != nil || !lineage.HasBase {
		return onlyHead, err
	}
	return lineage.Commits, nil
}

// findBarrier returns the index of the first barrier at or after start that is in force, or -1. A canceled barrier stays
// in force while a node runs a commit between it and its cancellation.
func findBarrier(ctx context.Context, commits []gitsrc.LineageCommit, start int, cluster Neighbors) (int, error) {
	for i := start; i < len(commits); i++ {
		if !commits[i].IsBarrier {
			continue
		}
		cancellation := findCancellation(commits, i)
		if cancellation < 0 {
			return i, nil
		}
		if cluster == nil {
			continue
		}
		isPassed, err := cluster.IsAnyRunning(ctx, listHashes(commits[i:cancellation]))
		if err != nil {
			return -1, &unreachableError{err}
		}
		if isPassed {
			return i, nil
		}
	}
	return -1, nil
}

// findCancellation returns the index of the first commit that cancels the commit at index, and has not been reverted
// itself, or -1.
func findCancellation(commits []gitsrc.LineageCommit, index int) int {
	isCanceled := map[int]bool{}
	cancellation := -1
	for i := len(commits) - 1; i > index; i-- {
		if isCanceled[i] {
			continue
		}
		for _, prefix := range commits[i].Cancels {
			target := slices.IndexFunc(commits[:i], func(c gitsrc.LineageCommit) bool { return strings.HasPrefix(c.Hash, prefix) })
			isCanceled[target] = true
			if target == index {
				cancellation = i
			}
		}
	}
	return cancellation
}

func hasBarrier(commits []gitsrc.LineageCommit) bool {
	return slices.ContainsFunc(commits[1:], func(c gitsrc.LineageCommit) bool { return c.IsBarrier })
}

// findNewest returns the index of the newest commit that has one of the hashes, or -1.
func findNewest(commits []gitsrc.LineageCommit, hashes []string) int {
	for i, commit := range slices.Backward(commits) {
		if slices.Contains(hashes, commit.Hash) {
			return i
		}
	}
	return -1
}

func listHashes(commits []gitsrc.LineageCommit) []string {
	hashes := make([]string, len(commits))
	for i, commit := range commits {
		hashes[i] = commit.Hash
	}
	return hashes
}
