package gitsrc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
)

// History says what happens to a commit that does not descend from the last accepted one.
type History string

// The values of History. Empty means FastForwardOnly.
const (
	FastForwardOnly History = "ff-only" // it is refused
	Warn            History = "warn"    // it is accepted, with a warning
	Allow           History = "allow"
)

// Accepted is the last accepted commit. The caller keeps it where it survives the loss of the cache.
type Accepted struct {
	Commit  string `json:"commit"`        // 40 hexadecimal digits; empty if there is none yet
	Follows string `json:"follows"`       // what was followed then; the commit only counts while the same is followed
	Tag     string `json:"tag,omitempty"` // the tag that named it, where the highest version is followed

	// Versions are the accepted versions with their commits. They count whatever is followed, so the caller keeps them when
	// that changes.
	Versions string `json:"versions,omitempty"`
}

// Refusal says that the repository names a commit which this node does not accept. The node stays at the last one that it
// accepted.
type Refusal struct {
	Reason string // one of the reasons below, or of those of the package signature
	Commit string
	Text   string // what is wrong, and what to do
}

func (r *Refusal) Error() string {
	return fmt.Sprintf("commit %s is refused: %s; nothing was changed on this node", r.Commit[:min(12, len(r.Commit))], r.Text)
}

// The reasons for which history refuses a commit. Those of signatures are in the package signature.
const (
	ReasonRewind       = "rewind"        // the branch was moved back
	ReasonDiverged     = "diverged"      // the branch was moved elsewhere, as by a force-push
	ReasonTagMoved     = "tag-moved"     // the tag of a version names another commit than before
	ReasonBelowMinimum = "below-minimum" // it does not descend from the configured minimum
	ReasonNotACommit   = "not-a-commit"  // the ref names a file, a folder or a tag of a tag
	ReasonTagName      = "tag-name"      // the signed tag is another one than the ref says
)

// judge says whether a commit may follow the last accepted one.
func (s *Source) judge(ctx context.Context, candidate plumbing.Hash, tag string, after Accepted) (warning string, err error) {
	if minimum := s.cfg.MinimumCommit; minimum != "" {
		switch above, err := s.descends(ctx, candidate, plumbing.NewHash(minimum)); {
		case err != nil:
			return "", err
		case !above:
			return "", &Refusal{ReasonBelowMinimum, candidate.String(),
				fmt.Sprintf("it does not descend from %s, which source.minimumCommit asks for", minimum)}
		}
	}
	if s.cfg.History == Allow || s.target.pinned() {
		return "", nil
	}
	refusal, err := s.compare(ctx, candidate, tag, after)
	switch {
	case s.cfg.History == Warn && errors.Is(err, errTooShallow):
		return fmt.Sprintf("whether it descends from %s, which was accepted last, is not known: %v", after.Commit, err), nil
	case err != nil || refusal == nil:
		return "", err
	case s.cfg.History == Warn:
		return refusal.Text, nil
	}
	if refusal.Reason == ReasonTagMoved {
		refusal.Text += "; publish what is new under a new version, or set source.history to warn until it is accepted"
	} else {
		refusal.Text += "; if that is meant, push a merge that has it as a parent (git merge -s ours " + after.Commit + ")"
		if s.target.versions != nil {
			refusal.Text += " and tag that as a newer version"
		} else if s.target.tags() {
			refusal.Text += " and move the tag to that"
		}
		refusal.Text += ", or set source.history to warn until it is accepted"
	}
	return "", refusal
}

func (s *Source) compare(ctx context.Context, candidate plumbing.Hash, tag string, after Accepted) (*Refusal, error) {
	if s.target.versions != nil {
		if refusal := after.moved(candidate, tag); refusal != nil {
			return refusal, nil
		}
	}
	if after.Commit == "" || after.Follows != s.target.text || after.Commit == candidate.String() {
		return nil, nil
	}
	last := plumbing.NewHash(after.Commit)
	if forward, err := s.descends(ctx, candidate, last); forward || err != nil {
		return nil, err
	}
	if known, err := s.cache.hasCommit(last); err != nil {
		return nil, err
	} else if known {
		switch back, err := s.descends(ctx, last, candidate); {
		case errors.Is(err, errTooShallow): // it does not descend, which is enough to refuse it
		case err != nil:
			return nil, err
		case back:
			return &Refusal{ReasonRewind, candidate.String(),
				fmt.Sprintf("%s was moved back to it: it is older than %s, which was accepted last", s.target.text, after.Commit)}, nil
		}
	}
	return &Refusal{ReasonDiverged, candidate.String(),
		fmt.Sprintf("%s was moved to another history: it does not descend from %s, which was accepted last", s.target.text, after.Commit)}, nil
}

// descent is a question about two commits. Its answer never changes, since a commit's hash covers its history.
type descent struct{ commit, ancestor plumbing.Hash }

// maxDescents bounds how many answers are remembered: a refused commit is asked about at each poll.
const maxDescents = 64

// descends reports whether ancestor is the commit or in its history.
func (s *Source) descends(ctx context.Context, commit, ancestor plumbing.Hash) (bool, error) {
	question := descent{commit, ancestor}
	if answer, known := s.descents[question]; known {
		return answer, nil
	}
	answer, err := s.cache.reaches(ctx, commit, ancestor, func(at plumbing.Hash) bool { return s.descents[descent{at, ancestor}] })
	if err != nil {
		return false, err
	}
	if s.descents == nil || len(s.descents) >= maxDescents {
		s.descents = map[descent]bool{}
	}
	s.descents[question] = answer
	return answer, nil
}

// reaches looks for a commit in the history of another one. Of some it may be known that they have it. The error is errTooShallow where
// the history ends before that is certain.
func (c *cache) reaches(ctx context.Context, from, to plumbing.Hash, known func(plumbing.Hash) bool) (found bool, err error) {
	ends, err := c.walk(ctx, from, map[plumbing.Hash]bool{}, func(at plumbing.Hash, parents []plumbing.Hash) bool {
		found = at == to || slices.Contains(parents, to) || known(at)
		return found
	})
	if err != nil || len(ends) == 0 || found {
		return found, err
	}
	all := func(plumbing.Hash, []plumbing.Hash) bool { return false }
	// What is older than the one that is looked for does not descend from it, whatever lies behind.
	older := map[plumbing.Hash]bool{}
	if has, err := c.hasCommit(to); err != nil {
		return false, err
	} else if has {
		if _, err := c.walk(ctx, to, older, all); err != nil {
			return false, err
		}
	}
	if ends, err = c.walk(ctx, from, older, all); err == nil && len(ends) > 0 {
		err = errTooShallow
	}
	return false, err
}

// walk shows a history that was not seen yet, the nearest commits first: what is looked for is most often the parent. It goes on until
// visit returns true, and returns the commits at which a shallow history ends.
func (c *cache) walk(ctx context.Context, from plumbing.Hash, seen map[plumbing.Hash]bool, visit func(at plumbing.Hash, parents []plumbing.Hash) bool) (ends []plumbing.Hash, err error) {
	for pending := []plumbing.Hash{from}; len(pending) > 0; pending = pending[1:] {
		at := pending[0]
		if seen[at] {
			continue
		}
		seen[at] = true
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		raw, err := c.read(plumbing.CommitObject, at)
		if err != nil {
			return nil, fmt.Errorf("read the history of %s: %w", from, err)
		}
		parents := parents(raw)
		if visit(at, parents) {
			return nil, nil
		}
		for _, parent := range parents {
			has := true
			if c.shallow != nil && !seen[parent] {
				if has, err = c.has(parent); err != nil {
					return nil, err
				}
			}
			if has {
				pending = append(pending, parent)
			} else {
				ends = append(ends, at)
			}
		}
	}
	return ends, nil
}

// parents reads them from a commit object, up to the first line that names neither its tree nor a parent.
func parents(raw []byte) (hashes []plumbing.Hash) {
	for line := range strings.Lines(string(raw)) {
		hex, isParent := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "parent ")
		switch {
		case isParent:
			hashes = append(hashes, plumbing.NewHash(hex))
		case !strings.HasPrefix(line, "tree "):
			return hashes
		}
	}
	return hashes
}

// Validate reports a mode that does not exist.
func (h History) Validate() error {
	switch h {
	case "", FastForwardOnly, Warn, Allow:
		return nil
	}
	return fmt.Errorf("is %q, must be %s, %s or %s", string(h), FastForwardOnly, Warn, Allow)
}
