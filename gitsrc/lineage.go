package gitsrc

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
)

// ErrShallowHistory indicates that the limits or the server prevent fetching the history that a Lineage needs.
var ErrShallowHistory = errors.New("the fetched history is too shallow")

// maxLineageWithoutBase is the number of commits in a Lineage that has no base. The agent's messages and the manual name it.
const maxLineageWithoutBase = 1000

// Lineage is the first-parent history of a commit.
type Lineage struct {
	// Commits lists the commits from oldest to newest. It is never empty.
	Commits []LineageCommit
	// HasBase is true if the first commit is the base, or the commit at which the base has branched off.
	HasBase bool
	// IsShallow is true if there is no base, and the list ends where the fetched history ends.
	IsShallow bool
}

// LineageCommit is a commit in a Lineage.
type LineageCommit struct {
	Hash string
	// IsBarrier is true if the message has the trailer "Barrier: true".
	IsBarrier bool
	// Cancels lists the commits that the message names in a Cancel-Barrier trailer, or as reverted. Each is a lowercase
	// hash, which may be abbreviated.
	Cancels []string
}

// Lineage returns the first-parent history of the commit, back to the commit base. If base is empty or unrelated, it
// returns the most recent history. It fetches more history if necessary, and returns an error that wraps
// ErrShallowHistory if that is not enough. It must be called before the next Source.Fetch.
func (c *Commit) Lineage(ctx context.Context, base string) (lineage Lineage, err error) {
	defer recoverPanic(&err)
	err = c.readWithDeepening(ctx, func() (err error) {
		lineage, err = c.cache.readLineage(ctx, plumbing.NewHash(c.Hash), base)
		return err
	})
	return lineage, err
}

// readWithDeepening calls read, and fetches more of the commit's history for as long as it returns ErrShallowHistory.
func (c *Commit) readWithDeepening(ctx context.Context, read func() error) error {
	err := read()
	for depth := defaultShallowDepth; errors.Is(err, ErrShallowHistory) && c.source != nil; depth *= deepenFactor {
		err = c.source.runStep(ctx, "download history", func(ctx context.Context) error {
			return c.source.downloadHistory(ctx, c.from, plumbing.NewHash(c.Hash), depth)
		})
		if isContentError(err) {
			return fmt.Errorf("%w: %v", ErrShallowHistory, c.source.wrapFetchError(c.from, err))
		}
		if err != nil {
			return c.source.wrapFetchError(c.from, err)
		}
		err = read()
	}
	return err
}

// readLineage follows the first parents of head and of base in turn until they meet, so that its cost depends on their
// distance and not on the age of the repository.
func (c *cache) readLineage(ctx context.Context, head plumbing.Hash, base string) (Lineage, error) {
	fromHead, fromBase := newFirstParentWalk(head), newFirstParentWalk(plumbing.NewHash(base))
	for !fromHead.isDone || !fromBase.isDone {
		if err := errors.Join(ctx.Err(), fromHead.advance(c), fromBase.advance(c)); err != nil {
			return Lineage{}, fmt.Errorf("read history of %s: %w", head, err)
		}
		if fork, found := fromHead.findFork(fromBase); found {
			return Lineage{Commits: reverseCommits(fromHead.commits[:fork+1]), HasBase: true}, nil
		}
		// In a shallow cache, a base that is missing may still be an ancestor.
		cannotMeet := len(fromBase.commits) == 0 && (base == "" || c.shallow == nil)
		if cannotMeet && len(fromHead.commits) >= maxLineageWithoutBase {
			break
		}
	}
	if base != "" && fromHead.isShallow {
		return Lineage{}, ErrShallowHistory
	}
	return Lineage{Commits: reverseCommits(fromHead.commits), IsShallow: fromHead.isShallow}, nil
}

func reverseCommits(commits []LineageCommit) []LineageCommit {
	slices.Reverse(commits)
	return commits
}

// firstParentWalk reads a first-parent history one commit at a time.
type firstParentWalk struct {
	next plumbing.Hash
	// commits lists the commits that have been read, newest first, and indexes maps their hashes to their positions.
	commits []LineageCommit
	indexes map[string]int
	isDone  bool
	// isShallow is true if the walk has ended at a missing commit.
	isShallow bool
}

func newFirstParentWalk(start plumbing.Hash) *firstParentWalk {
	return &firstParentWalk{next: start, indexes: map[string]int{}, isDone: start.IsZero()}
}

func (w *firstParentWalk) advance(c *cache) error {
	if w.isDone {
		return nil
	}
	isPresent, err := c.hasObject(w.next)
	if err != nil || !isPresent {
		w.isDone = true
		w.isShallow = true
		return err
	}
	raw, err := c.readObject(plumbing.CommitObject, w.next)
	if err != nil {
		return err
	}
	// The headers end at the first empty line. The continuation lines of a signature start with a space.
	_, message, _ := strings.Cut(string(raw), "\n\n")
	w.indexes[w.next.String()] = len(w.commits)
	w.commits = append(w.commits, LineageCommit{Hash: w.next.String(), IsBarrier: hasTrailer(message, "Barrier", "true"), Cancels: findCanceledCommits(message)})
	if parents := parseParents(raw); len(parents) > 0 {
		w.next = parents[0]
	} else {
		w.isDone = true
	}
	return nil
}

// findFork returns the position in w of the commit that either walk has read last, if the other walk has read it too.
func (w *firstParentWalk) findFork(other *firstParentWalk) (index int, found bool) {
	if len(w.commits) == 0 || len(other.commits) == 0 {
		return 0, false
	}
	if index, found = w.indexes[other.commits[len(other.commits)-1].Hash]; found {
		return index, true
	}
	index = len(w.commits) - 1
	_, found = other.indexes[w.commits[index].Hash]
	return index, found
}

var (
	hashPrefixPattern = regexp.MustCompile(`^[0-9a-f]{7,40}\b`)
	// revertPattern matches the line that `git revert` writes, with or without --reference (sequencer.c).
	revertPattern = regexp.MustCompile(`(?m)^This reverts commit ([0-9a-f]{7,40})\b`)
)

// findCanceledCommits returns the value of LineageCommit.Cancels for a message.
func findCanceledCommits(message string) []string {
	var hashes []string
	for _, value := range findTrailerValues(message, "Cancel-Barrier") {
		if hash := hashPrefixPattern.FindString(strings.ToLower(value)); hash != "" {
			hashes = append(hashes, hash)
		}
	}
	for _, match := range revertPattern.FindAllStringSubmatch(message[:min(len(message), maxTrailerMessageBytes)], -1) {
		hashes = append(hashes, match[1])
	}
	return hashes
}
