package gitsrc

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/go-git/go-git/v5/plumbing"
)

// A history is fetched whole as long as that is not too large: then each question about it can be answered. One that has grown beyond
// Limits, most often by small commits over years, is fetched without its beginning, like a shallow clone, and deeper where a
// question needs it. Otherwise no new node could begin, and every old one would have to stop at some time.

const (
	usual   = 50      // generations of commits, enough to see how usual merges come about
	deeper  = 8       // where a question needs more, their number grows so,
	deepest = 1 << 24 // up to a history of no repository there is
)

// depths are the generations that are asked for, one after the other, until that is not too large. 0 is all that we lack.
func (s *Source) depths(haves []plumbing.Hash) []int {
	switch {
	case haves != nil:
		return []int{0, 1}
	case s.outgrown:
		return []int{usual, 1}
	}
	return []int{0, usual, 1}
}

// errTooShallow says that a question about a history needs more of it than was fetched.
var errTooShallow = errors.New("the history that was fetched ends before that can be seen")

// part is how much of a history is fetched.
type part struct {
	depth   int             // in generations, of which the commit itself is the first; 0 is all that we lack
	bare    bool            // the commits without their folders and files
	shallow []plumbing.Hash // commits that we have without all of their parents
}

// lines ask for it in the words of a shallow-request and a filter-request (gitprotocol-pack).
func (p part) lines() (lines []string) {
	for _, h := range p.shallow {
		lines = append(lines, "shallow "+h.String()+"\n")
	}
	if p.depth > 0 {
		lines = append(lines, fmt.Sprintf("deepen %d\n", p.depth))
	}
	if p.bare {
		lines = append(lines, "filter tree:0\n")
	}
	return lines
}

// deepen fetches more of a tip's history, since a question about it cannot be answered yet. The commits are enough for that. Most hosts give
// them alone; git itself does where uploadpack.allowFilter is set.
func (s *Source) deepen(ctx context.Context, from *endpoint, tip plumbing.Hash, depth int) error {
	haves, err := s.cache.recent(ctx, tip)
	switch {
	case err != nil:
		return err
	case depth > deepest:
		err = fmt.Errorf("%w: the server has no more of its history; run git fetch --unshallow there", ErrCorrupt)
	case s.overfull():
		err = &LimitError{What: "bytes downloaded", Limit: s.cfg.Limits.FetchBytes}
	default:
		err = s.downloadPart(ctx, from, s.cache, tip, haves, part{depth: depth, bare: true})
		if err != nil && !errors.As(err, new(*LimitError)) {
			err = s.downloadPart(ctx, from, s.cache, tip, haves, part{depth: depth})
		}
	}
	if err == nil || !isAnswer(err) {
		return err
	}
	err = fmt.Errorf("that it descends from what was accepted last, or from source.minimumCommit, is too far back to be seen; "+
		"name a newer minimum, or set source.history to warn until it is accepted: %w", err)
	from.failed.note(tip, err)
	return err
}

// inherit takes over the commits of the cache before, without their files: a node that has seen that what it follows descends from
// source.minimumCommit must not depend on a server that shows it again.
func (s *Source) inherit(ctx context.Context, into *cache) error {
	tip, err := s.cache.tip()
	if err != nil {
		return err
	}
	named, err := s.cache.peel(tip)
	if err != nil {
		return err
	}
	commits := &objectWalk{seen: map[plumbing.Hash]bool{}}
	_, err = s.cache.walk(ctx, named.commit, commits.seen, func(at plumbing.Hash, _ []plumbing.Hash) bool {
		commits.order = append(commits.order, at)
		return false
	})
	if err != nil {
		return err
	}
	bounds := s.cfg.Limits.bounds()
	bounds.MaxBytes /= 2 // else this cache might at once be one that has to be cloned afresh
	_, err = into.addPack(ctx, bounds, func(w io.Writer) error { return writePack(ctx, s.cache.store, commits, w) })
	return err
}
