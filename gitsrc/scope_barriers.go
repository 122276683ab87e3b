package gitsrc

import (
	"context"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
)

// MarkUnrelated removes the barrier lines of the commits that change nothing in the scope from a graph of head. It then
// does what Identify does, and sets GraphCommit.IsUnrelated.
func (s *Scope) MarkUnrelated(ctx context.Context, head *Commit, graph *Graph) (err error) {
	defer recoverPanic(&err)
	gapEnd, err := s.findUnchangedGap(ctx, head, *graph)
	if err != nil {
		return err
	}
	if err := s.removeUnrelatedBarriers(ctx, head, *graph, gapEnd); err != nil {
		return err
	}
	if err := s.Identify(ctx, head, graph); err != nil {
		return err
	}
	for hash := gapEnd; hash != "" && hash != graph.Root; hash = graph.Commits[hash].Parents[0] {
		graph.Inputs[hash] = graph.Inputs[graph.Root]
	}
	search := barrierSearch{scope: s, head: head, isVisited: map[string]bool{}}
	for hash, commit := range graph.Commits {
		if id := graph.Inputs[hash]; id == "" || len(commit.Parents) == 0 || id != graph.Inputs[commit.Parents[0]] {
			continue
		}
		clear(search.isVisited)
		cancelsBarrier, err := search.cancelsBarrier(ctx, hash, commit)
		if err != nil {
			return err
		}
		if !cancelsBarrier {
			commit.IsUnrelated = true
			commit.Cancels = nil
			commit.CancelTrailers = nil
			graph.Commits[hash] = commit
		}
	}
	return nil
}

func (s *Scope) removeUnrelatedBarriers(ctx context.Context, head *Commit, graph Graph, gapEnd string) error {
	for _, hash := range slices.Sorted(maps.Keys(graph.Commits)) {
		commit := graph.Commits[hash]
		if commit.BarrierLines == 0 || len(commit.Parents) == 0 || hash == graph.Root {
			continue
		}
		isUnrelated, err := s.isUnrelatedBarrier(ctx, head, hash, commit.Parents[0], gapEnd)
		if err != nil {
			return err
		}
		if isUnrelated {
			commit.BarrierLines = 0
			commit.HasBarrierTrailer = false
			graph.Commits[hash] = commit
		}
	}
	return nil
}

// findUnchangedGap returns the newest first parent whose files a shallow cache lacks, provided that nothing in the scope has
// changed between the root of the graph and that commit. That takes two downloads, instead of two for each barrier before it.
func (s *Scope) findUnchangedGap(ctx context.Context, head *Commit, graph Graph) (end string, err error) {
	if head.cache.shallow == nil {
		return "", nil
	}
	for _, hash := range graph.listFirstParents() {
		hasFiles, err := head.hasFiles(hash)
		if err != nil {
			return "", err
		}
		if hasFiles {
			continue
		}
		if isSame, err := s.hasSameInputs(ctx, head, hash, graph.Root); !isSame || err != nil {
			return "", err
		}
		return hash, nil
	}
	return "", nil
}

// isUnrelatedBarrier reports whether a commit is in an unchanged gap, or changes nothing in the scope itself.
func (s *Scope) isUnrelatedBarrier(ctx context.Context, head *Commit, hash, parent, gapEnd string) (bool, error) {
	if gapEnd != "" {
		if isInGap, err := head.cache.isInHistory(ctx, gapEnd, hash); isInGap || err != nil {
			return isInGap, err
		}
	}
	return s.hasSameInputs(ctx, head, hash, parent)
}

// listFirstParents returns the first-parent history of the head, newest first, without the root.
func (g Graph) listFirstParents() (commits []string) {
	for hash := g.Head; hash != g.Root && len(g.Commits[hash].Parents) > 0; hash = g.Commits[hash].Parents[0] {
		commits = append(commits, hash)
	}
	return commits
}

// findLastCancellation returns the newest commit after the root of a first-parent history that cancels a barrier in the
// scope, or merges a commit that does. It returns an empty string if there is none.
func (s *Scope) findLastCancellation(ctx context.Context, head *Commit, history Graph) (last string, err error) {
	firstParents := history.listFirstParents()
	if slices.ContainsFunc(firstParents, func(hash string) bool { return len(history.Commits[hash].Parents) > 1 }) {
		if withBranches, err := head.cache.readGraph(ctx, history.Head, history.Root); err == nil {
			history = withBranches
		} else if !errors.Is(err, ErrShallowHistory) {
			return "", err
		}
	}
	search := barrierSearch{scope: s, head: head, isVisited: map[string]bool{}}
	isSeen := map[string]bool{history.Root: true}
	for _, hash := range slices.Backward(firstParents) {
		for pending := []string{hash}; len(pending) > 0; pending = pending[1:] {
			commit, isInGraph := history.Commits[pending[0]]
			if !isInGraph || isSeen[pending[0]] {
				continue
			}
			isSeen[pending[0]] = true
			pending = append(pending, commit.Parents...)
			clear(search.isVisited)
			if found, err := search.cancelsBarrier(ctx, pending[0], commit); err != nil {
				return "", err
			} else if found {
				last = hash
			}
		}
	}
	return last, nil
}

// barrierSearch follows cancellations to the barriers that they affect.
type barrierSearch struct {
	scope     *Scope
	head      *Commit
	isVisited map[string]bool
}

// cancelsBarrier reports whether a commit cancels a barrier in the scope, a merge that brought one in, or another
// cancellation of one.
func (b barrierSearch) cancelsBarrier(ctx context.Context, hash string, commit GraphCommit) (bool, error) {
	for _, prefix := range commit.Cancels {
		targets, err := b.head.cache.findCommits(prefix)
		if err != nil {
			return false, err
		}
		for _, target := range targets {
			found, err := b.affectsBarrier(ctx, target)
			if found && err == nil { // Other caches may lack a commit that is not in the history.
				found, err = b.head.cache.isInHistory(ctx, hash, target)
			}
			if found || err != nil {
				return found, err
			}
		}
	}
	return false, nil
}

// affectsBarrier reports whether a commit, or one that it merges, is or cancels a barrier in the scope.
func (b barrierSearch) affectsBarrier(ctx context.Context, hash string) (bool, error) {
	if b.isVisited[hash] {
		return false, nil
	}
	b.isVisited[hash] = true
	target, err := b.head.cache.readCommitIfPresent(plumbing.NewHash(hash))
	if err != nil || len(target.Parents) == 0 {
		return false, err
	}
	commits := map[string]GraphCommit{hash: target.GraphCommit}
	if len(target.Parents) > 1 {
		if merged, err := b.head.cache.readGraph(ctx, hash, target.Parents[0]); err == nil {
			commits = merged.Commits
			delete(commits, merged.Root)
		} else if !errors.Is(err, ErrShallowHistory) {
			return false, err
		}
	}
	for hash, commit := range commits {
		if commit.BarrierLines > 0 && len(commit.Parents) > 0 {
			if isSame, err := b.scope.hasSameInputs(ctx, b.head, hash, commit.Parents[0]); !isSame || err != nil {
				return err == nil, err
			}
		}
		if found, err := b.cancelsBarrier(ctx, hash, commit); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

// findCommits returns the commits in the cache whose hashes start with a prefix.
func (c *cache) findCommits(prefix string) (commits []string, err error) {
	defer c.recoverAsDamage(plumbing.ZeroHash, &err)
	hashes := []plumbing.Hash{plumbing.NewHash(prefix)}
	if !plumbing.IsHash(prefix) {
		start, _ := hex.DecodeString(prefix[:len(prefix)&^1]) // The prefix has matched hashPrefixPattern.
		if hashes, err = c.store.HashesWithPrefix(start); err != nil {
			return nil, c.markDamaged(err)
		}
	}
	for _, hash := range hashes {
		isPresent, err := c.hasObject(hash)
		kind := plumbing.InvalidObject
		if isPresent && strings.HasPrefix(hash.String(), prefix) {
			kind, err = c.objectType(hash)
		}
		if err != nil {
			return nil, err
		}
		if kind == plumbing.CommitObject {
			commits = append(commits, hash.String())
		}
	}
	return commits, nil
}

// isInHistory reports whether the fetched history of a commit includes another commit.
func (c *cache) isInHistory(ctx context.Context, commit, ancestor string) (bool, error) {
	found, err := c.isReachable(ctx, plumbing.NewHash(commit), plumbing.NewHash(ancestor), func(plumbing.Hash) bool { return false })
	if errors.Is(err, errTooShallow) {
		return false, nil
	}
	return found, err
}
