package agent

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/clusterdir"
	"github.com/perch-gitops/perch/sync/state"
)

// This file finds the commits that have changed a node's Pods among those that it applies at once. The result is only
// displayed, so no failure here fails a poll, and the route shares no cache with it.

const (
	// The search delays a commit that may be urgent, so it ends at these limits, and leaves the rest to `git log`.
	causeSearchTimeout = 10 * time.Second
	maxCauseRenders    = 20

	// These limits keep the history small, because it is part of the state file.
	maxCauses         = 5
	maxCauseTextBytes = 100
)

// causeCache holds the last search, so that the polls of a waiting node render nothing again.
type causeCache struct {
	base, head string
	causes     state.Causes
	// digests holds the node's digest for each version of the files since base; see causeSearch.identifyFiles.
	digests map[string]string
}

// findCauses returns the causes of the change from the node's position to a target in the history of head.
func (p *Poller) findCauses(ctx context.Context, head *gitsrc.Commit, at position, target state.Origin) state.Causes {
	if at.running == "" || at.running == target.Commit || at.digest == target.Digest {
		return state.Causes{}
	}
	if p.causes.base != at.running {
		p.causes = causeCache{base: at.running, digests: map[string]string{}}
	}
	if p.causes.head == target.Commit {
		return p.causes.causes
	}
	searchCtx, cancel := context.WithTimeout(ctx, causeSearchTimeout)
	defer cancel()
	search := causeSearch{
		graph:      p.graphs.byBase[at.running].graph,
		digests:    p.causes.digests,
		baseDigest: at.digest,
		render:     func(commit string) string { return p.renderDigest(searchCtx, head, commit) },
	}
	if scope := p.findScope(); scope != nil && search.graph.Inputs == nil {
		search.graph.Commits = maps.Clone(search.graph.Commits)
		scope.Identify(searchCtx, head, &search.graph) //nolint:errcheck // The commits that it has not reached are rendered.
	}
	causes := search.run(at.running, target)
	if ctx.Err() == nil {
		p.causes.head = target.Commit
		p.causes.causes = causes
	}
	return causes
}

// renderDigest returns the node's digest at an ancestor of head. It returns an empty string if the commit does not render, and
// rather than download its files, or pass those of an unverified commit to kustomize.
func (p *Poller) renderDigest(ctx context.Context, head *gitsrc.Commit, hash string) string {
	hasFiles, err := head.HasFiles(hash)
	if !hasFiles || cmp.Or(err, ctx.Err()) != nil || head.VerifyAncestor(ctx, hash) != nil {
		return ""
	}
	commit, err := head.Ancestor(ctx, hash)
	if err != nil {
		return ""
	}
	parsed := p.fleetFile // The copy saves parsing the same file again, and leaves the original to the newest commit.
	manifests, err := parsed.renderManifests(ctx, clusterdir.Open(commit.FS(), p.Path), p.Node, p.selectRenderer())
	if err != nil {
		return ""
	}
	return manifests.Digest()
}

// causeSearch compares what the commits of a graph render for one node.
type causeSearch struct {
	graph      gitsrc.Graph
	digests    map[string]string
	baseDigest string
	render     func(commit string) (digest string)

	// isVisited holds the history of the base, and the commits that have been searched.
	isVisited map[string]bool
	// isCanceled holds the history of each commit that renders the same as the base. Those changes add up to nothing.
	isCanceled map[string]bool
	// isRendered holds the commits that this search has tried to render.
	isRendered map[string]bool
}

// run returns the causes of the change from the commit base to a target.
func (s *causeSearch) run(base string, target state.Origin) state.Causes {
	causes := state.Causes{Base: base, Head: target.Commit}
	if !collectHistory(s.graph, target.Commit)[base] { // The history was rewritten, or has not been fetched.
		causes.Commits = []state.Cause{newCause(target.Commit, target.Subject, target.Author, true)}
		causes.IsIncomplete = true
		return causes
	}
	s.isVisited = collectHistory(s.graph, base)
	s.isCanceled = map[string]bool{}
	s.isRendered = map[string]bool{}
	s.digests[s.identifyFiles(base)] = s.baseDigest
	s.digests[s.identifyFiles(target.Commit)] = target.Digest

	// The search of one side of a merge also covers the history that both sides share, whatever the other has done to it.
	found := slices.DeleteFunc(s.searchBranch(target.Commit), func(c state.Cause) bool { return s.isCanceled[c.Commit] })
	ranks := rankHistory(s.graph, target.Commit)
	slices.SortFunc(found, func(a, b state.Cause) int { return cmp.Compare(ranks[b.Commit], ranks[a.Commit]) })

	// A merge is a vague cause too, because `git revert` refuses it unless the user selects a parent.
	isVague := func(c state.Cause) bool { return c.IsUncertain || len(s.graph.Commits[c.Commit].Parents) > 1 }
	causes.IsIncomplete = len(found) == 0 || len(found) > maxCauses || slices.ContainsFunc(found, isVague)
	if !causes.IsIncomplete && len(found) == 1 && found[0].Commit == target.Commit {
		return state.Causes{}
	}
	for i := len(found) - 1; i >= 0 && len(found) > maxCauses; i-- { // The uncertain ones make room first.
		if isUncertain(found[i]) {
			found = slices.Delete(found, i, i+1)
		}
	}
	causes.Commits = slices.Clone(found[:min(len(found), maxCauses)])
	return causes
}

// searchBranch returns the causes in the history of a commit.
func (s *causeSearch) searchBranch(hash string) (causes []state.Cause) {
	var results []string // results holds the digest after each of the causes.
	for ; !s.isVisited[hash] && len(s.graph.Commits[hash].Parents) > 0; hash = s.graph.Commits[hash].Parents[0] {
		s.isVisited[hash] = true
		commit := s.graph.Commits[hash]
		if s.identifyFiles(hash) == s.identifyFiles(commit.Parents[0]) {
			continue
		}
		digest := s.findDigest(hash)
		if digest == s.baseDigest { // Any earlier commits cancel each other out.
			maps.Copy(s.isCanceled, collectHistory(s.graph, hash))
			break
		}
		if digest != "" && slices.Contains(results, digest) { // So do those since the last cause with this result.
			kept := slices.Index(results, digest)
			causes, results = causes[:kept], results[:kept]
		}
		if s.hasSameResult(hash, commit.Parents[0]) {
			continue
		}
		cause := newCause(hash, commit.Subject, commit.Author, digest == "" || s.findDigest(commit.Parents[0]) == "")
		if len(commit.Parents) > 1 {
			return append(causes, s.searchMerge(cause)...)
		}
		causes = append(causes, cause)
		results = append(results, digest)
	}
	return causes
}

// searchMerge returns the causes behind a merge that differs from its first parent, so that the merge of a `git pull` is not
// taken for the change that it has pulled. The merge itself stands for a branch whose commits cannot be compared, as when only
// merges are signed, and for a change that neither side explains.
func (s *causeSearch) searchMerge(merge state.Cause) []state.Cause {
	parents := s.graph.Commits[merge.Commit].Parents
	var merged, own []state.Cause
	for _, parent := range parents[1:] {
		merged = append(merged, s.searchBranch(parent)...)
	}
	// Like `git log -- PATH`, the search ignores the first parent if a branch accounts for the whole result.
	if !slices.ContainsFunc(parents[1:], func(parent string) bool { return s.hasSameResult(merge.Commit, parent) }) {
		own = s.searchBranch(parents[0])
	}
	isExplained := slices.ContainsFunc(merged, isCertain) || (len(merged) == 0 && len(own) > 0)
	if isExplained {
		return slices.Concat(merged, own)
	}
	return slices.Concat([]state.Cause{merge}, merged, own)
}

// hasSameResult reports whether two commits are known to render the same manifests.
func (s *causeSearch) hasSameResult(a, b string) bool {
	return s.findDigest(a) != "" && s.findDigest(a) == s.findDigest(b)
}

// identifyFiles returns a value that two commits share only if they have the same files for the node's cluster.
func (s *causeSearch) identifyFiles(hash string) string {
	return cmp.Or(s.graph.Inputs[hash], s.graph.Commits[hash].Tree, hash)
}

// findDigest returns the node's digest at a commit, or an empty string if it is unknown.
func (s *causeSearch) findDigest(hash string) string {
	files := s.identifyFiles(hash)
	if s.digests[files] == "" && !s.isRendered[hash] && len(s.isRendered) < maxCauseRenders {
		s.isRendered[hash] = true
		s.digests[files] = s.render(hash)
	}
	return s.digests[files]
}

func newCause(commit, subject, author string, isUncertain bool) state.Cause {
	return state.Cause{
		Commit:      commit,
		Subject:     sanitize.Text(subject, maxCauseTextBytes),
		Author:      sanitize.Text(author, maxCauseTextBytes),
		IsUncertain: isUncertain,
	}
}

func isCertain(cause state.Cause) bool { return !cause.IsUncertain }

func isUncertain(cause state.Cause) bool { return cause.IsUncertain }

// collectHistory returns the set of a commit and its ancestors in a graph.
func collectHistory(graph gitsrc.Graph, head string) map[string]bool {
	history := map[string]bool{}
	for pending := []string{head}; len(pending) > 0; pending = pending[1:] {
		if commit, isInGraph := graph.Commits[pending[0]]; isInGraph && !history[pending[0]] {
			history[pending[0]] = true
			pending = append(pending, commit.Parents...)
		}
	}
	return history
}

// rankHistory numbers a commit and its ancestors in a graph. A commit ranks above its ancestors, so that `git revert` can undo
// commits in descending order, and a merged branch ranks above the one that it was merged into.
func rankHistory(graph gitsrc.Graph, head string) map[string]int {
	ranks := map[string]int{}
	var visit func(hash string)
	visit = func(hash string) {
		if _, isRanked := ranks[hash]; isRanked {
			return
		}
		for _, parent := range graph.Commits[hash].Parents {
			visit(parent)
		}
		ranks[hash] = len(ranks)
	}
	visit(head)
	return ranks
}
