package gitsrc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"
)

// Graph is the recent history of a commit, on all of its branches.
type Graph struct {
	Head string
	// Root is the first commit of the head's Lineage. The graph ends there.
	Root string
	// Commits holds Root, and the commits in the history of the head or of the base that Root does not contain. A parent
	// that is missing from it is an ancestor of Root.
	Commits map[string]GraphCommit
	// IsShallow is true if there is no base, and the graph ends where the fetched history ends.
	IsShallow bool
	// Inputs identifies the files that a Scope has in each commit, and in each missing parent; see Scope.Identify.
	Inputs map[string]string
}

// GraphCommit is a commit in a Graph.
type GraphCommit struct {
	Parents []string
	// Tree is the hash of the root directory.
	Tree string
	// Subject and Author are the same as in a Commit.
	Subject, Author string
	// BarrierLines counts the lines after the subject that consist of "Barrier: true". A squashed commit may have several.
	BarrierLines int
	// HasBarrierTrailer is true if Git regards one of those lines as a trailer.
	HasBarrierTrailer bool
	// Cancels lists the commits that the message names in a Cancel-Barrier line, or as reverted. Each is a lowercase hash,
	// which may be abbreviated.
	Cancels []string
	// CancelTrailers lists those of Cancels that are from a Cancel-Barrier line.
	CancelTrailers []string
	// HasMalformedCancellation is true if a Cancel-Barrier line is the subject, or has no hash.
	HasMalformedCancellation bool
	// Changes has a checksum of the added and removed lines for each file in a Scope that differs from the first parent. The
	// checksums of a change and of its revert add up to zero; see Scope.Identify.
	Changes map[string]uint64
	// IsUnrelated is true if the commit changes no file in a Scope, and cancels none of its barriers; see Scope.MarkUnrelated.
	IsUnrelated bool
}

// Graph returns the history of the commit since it has branched off from the commit base, which may be empty. It fetches
// and fails as Lineage does.
func (c *Commit) Graph(ctx context.Context, base string) (graph Graph, err error) {
	defer recoverPanic(&err)
	err = c.readWithDeepening(ctx, func() (err error) {
		graph, err = c.cache.readGraph(ctx, c.Hash, base)
		return err
	})
	return graph, err
}

func (c *cache) readGraph(ctx context.Context, head, base string) (Graph, error) {
	lineage, err := c.readLineage(ctx, plumbing.NewHash(head), base)
	if err != nil {
		return Graph{}, err
	}
	older := &ancestorSet{cache: c, trustsTimes: true, seen: map[string]bool{}, unread: []string{lineage.Commits[0].Hash}}
	graph, hasMergedBarrier, err := c.addBranches(ctx, lineage, base, older)
	if err == nil && hasMergedBarrier { // A wrong clock must not make an old barrier look new, or misplace a new one.
		older.trustsTimes = false
		graph, _, err = c.addBranches(ctx, lineage, base, older)
	}
	return graph, err
}

// addBranches returns a lineage with the branches that were merged into it, and reports whether they have barrier lines.
func (c *cache) addBranches(ctx context.Context, lineage Lineage, base string, older *ancestorSet) (_ Graph, hasBarrier bool, _ error) {
	head := lineage.Commits[len(lineage.Commits)-1].Hash
	graph := Graph{Head: head, Root: lineage.Commits[0].Hash, Commits: map[string]GraphCommit{}, IsShallow: lineage.IsShallow}
	isFirstParent := map[string]bool{}
	for _, commit := range lineage.Commits {
		isFirstParent[commit.Hash] = true
	}
	pending := []string{head}
	if lineage.HasBase {
		pending = append(pending, base)
	}
	for ; len(pending) > 0; pending = pending[1:] {
		hash := pending[0]
		if _, isKnown := graph.Commits[hash]; isKnown {
			continue
		}
		commit, err := c.readCommitIfPresent(plumbing.NewHash(hash))
		isOlder := false
		if err == nil && !isFirstParent[hash] {
			isOlder, err = older.contains(ctx, hash, commit)
		}
		switch err = errors.Join(err, ctx.Err()); {
		case err != nil:
			return Graph{}, false, fmt.Errorf("read history of %s: %w", head, err)
		case isOlder, commit == nil && base == "":
			continue
		case commit == nil, !isFirstParent[hash] && len(commit.Parents) == 0 && older.isShallow && base != "":
			// A branch that seems to have a history of its own may join the part that has not been fetched.
			return Graph{}, false, ErrShallowHistory
		}
		graph.Commits[hash] = commit.GraphCommit
		hasBarrier = hasBarrier || (!isFirstParent[hash] && commit.BarrierLines > 0)
		if hash != graph.Root {
			pending = append(pending, commit.Parents...)
		}
	}
	return graph, hasBarrier, nil
}

// datedCommit is a GraphCommit with its commit time.
type datedCommit struct {
	GraphCommit
	time time.Time
}

// readCommitIfPresent returns nil for a commit beyond the end of a shallow history. It accepts malformed headers, because
// an old commit cannot be corrected.
func (c *cache) readCommitIfPresent(hash plumbing.Hash) (*datedCommit, error) {
	if isPresent, err := c.hasObject(hash); err != nil || !isPresent {
		return nil, err
	}
	raw, err := c.readObject(plumbing.CommitObject, hash)
	if err != nil {
		return nil, err
	}
	headers, message, _ := strings.Cut(string(raw), "\n\n")
	commit := &datedCommit{GraphCommit: GraphCommit{Subject: parseSubject(message), HasBarrierTrailer: hasTrailer(message, "Barrier", "true")}}
	commit.parseBarrierLines(message)
	for _, parent := range parseParents(raw) {
		commit.Parents = append(commit.Parents, parent.String())
	}
	for line := range strings.SplitSeq(headers, "\n") {
		switch key, value, _ := strings.Cut(line, " "); {
		case key == "tree" && commit.Tree == "":
			commit.Tree = strings.Clone(value)
		case key == "author" && commit.Author == "":
			var author object.Signature
			author.Decode([]byte(value))
			commit.Author = formatAuthor(author)
		case key == "committer":
			var committer object.Signature
			committer.Decode([]byte(value))
			commit.time = committer.When
		}
	}
	return commit, nil
}

// ancestorSet holds the history of a commit, and reads only as much of it as necessary.
type ancestorSet struct {
	cache *cache
	// trustsTimes makes a search end at the time of the commit in question, as in Git, so that its cost does not depend on
	// the age of the repository. A wrong clock can then hide an ancestor.
	trustsTimes bool
	// isShallow is true if a search has reached the end of the fetched history.
	isShallow bool

	seen   map[string]bool
	unread []string
	// frontier holds the commits whose parents have not been visited.
	frontier []*datedCommit
}

// contains reports whether a hash is in the set. Its commit is nil if the cache lacks it.
func (s *ancestorSet) contains(ctx context.Context, hash string, commit *datedCommit) (bool, error) {
	var since time.Time
	if commit != nil && s.trustsTimes {
		since = commit.time
	}
	for !s.seen[hash] {
		for _, next := range s.unread {
			ancestor, err := s.cache.readCommitIfPresent(plumbing.NewHash(next))
			if err = errors.Join(err, ctx.Err()); err != nil {
				return false, err
			}
			if ancestor != nil {
				s.frontier = append(s.frontier, ancestor)
			}
			s.isShallow = s.isShallow || ancestor == nil
		}
		s.unread = nil
		i := slices.IndexFunc(s.frontier, func(c *datedCommit) bool { return !c.time.Before(since) })
		if i < 0 {
			return false, nil
		}
		for _, parent := range s.frontier[i].Parents {
			if !s.seen[parent] {
				s.seen[parent] = true
				s.unread = append(s.unread, parent)
			}
		}
		s.frontier = slices.Delete(s.frontier, i, i+1)
	}
	return true, nil
}
