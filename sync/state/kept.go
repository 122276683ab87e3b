package state

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Kept returns the revisions that are on the disk, the newest first. Whether each is whole shows when it is loaded.
func Kept(dir string) ([]Origin, error) {
	entries, err := os.ReadDir(filepath.Join(dir, revisionsDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list revisions: %w", err)
	}
	var kept []Origin
	for _, entry := range entries {
		var m meta
		if readJSON(filepath.Join(dir, revisionsDir, entry.Name(), metaFile), &m) != nil || m.Digest != entry.Name() || len(m.Files) == 0 {
			continue // an empty one is what was found on a node without manifests: nobody goes back there
		}
		kept = append(kept, m.Origin)
	}
	slices.SortStableFunc(kept, func(a, b Origin) int { return b.Time.Compare(a.Time) })
	return kept, nil
}

// NotFoundError means that a prefix matches no kept revision, or several.
type NotFoundError struct{ error }

// Find returns the kept revision whose digest or commit has this prefix, or a NotFoundError. Several commits may give the same revision, as a revert
// does. One commit may give several, if files were adopted beside its own: then Find returns the one that the node ran last.
func Find(dir, prefix string) (Origin, error) {
	kept, err := Kept(dir)
	if err != nil {
		return Origin{}, err
	}
	state, err := Read(dir)
	if err != nil {
		return Origin{}, err
	}
	known := slices.Clone(kept) // each names the commit that brought it first
	for _, revision := range state.Facts.Revisions {
		for _, commit := range revision.Commits {
			known = append(known, Origin{Digest: revision.Digest, Commit: commit})
		}
	}
	if state.Confirmed != nil {
		known = append(known, *state.Confirmed)
	}
	var found []Origin
	meant := map[string]bool{} // the digests and commits that begin so
	for _, origin := range kept {
		is := false
		for _, other := range known {
			for _, name := range []string{other.Digest, other.Commit} {
				if other.Digest == origin.Digest && name != "" && strings.HasPrefix(name, prefix) {
					is, meant[name] = true, true
				}
			}
		}
		if is {
			found = append(found, origin)
		}
	}
	if len(meant) == 1 {
		found = []Origin{state.ranLast(found)}
	}
	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return Origin{}, &NotFoundError{fmt.Errorf("no revision %q is kept on this node; `perch history` shows those that are", prefix)}
	default:
		return Origin{}, &NotFoundError{fmt.Errorf("%q is the beginning of %d revisions (%s and %s): write more of it", prefix, len(found), found[0].Short(), found[1].Short())}
	}
}

// ranLast returns the candidate that the node ran last, or the first one if none is known to have run.
func (s State) ranLast(candidates []Origin) Origin {
	return slices.MaxFunc(candidates, func(a, b Origin) int {
		return cmp.Compare(s.Facts.Revision(a.Digest).Ran, s.Facts.Revision(b.Digest).Ran)
	})
}

// Before returns the digest that the node ran before what it runs or changes to now; empty if that is not known.
func (s State) Before() string {
	change := s.InProgress
	switch {
	case change != nil && change.OriginalFrom != "":
		return change.OriginalFrom
	case change == nil || change.From.Digest == change.To.Digest: // the latter only puts right what it runs
	case change.Keeps != nil:
		return change.Keeps.Digest
	case s.Confirmed != nil && s.Confirmed.Commit != "": // it returns to that, and to what was found beside it
		return s.Confirmed.Digest
	default:
		return change.From.Digest
	}
	if s.Confirmed == nil {
		return ""
	}
	return s.Facts.Revision(s.Confirmed.Digest).Previous
}

// ReturnsTo reports whether the change that is under way came from a revision.
func (s State) ReturnsTo(digest string) bool {
	change := s.InProgress
	return change != nil && change.From.Digest != change.To.Digest && (change.From.Digest == digest || change.Keeps != nil && change.Keeps.Digest == digest ||
		s.Confirmed != nil && s.Confirmed.Digest == digest)
}

// Reaches reports whether the node runs a revision, or comes to it with the change that is under way if that ends well.
func (s State) Reaches(digest string) bool {
	change := s.InProgress
	switch {
	case change == nil:
		return s.Confirmed != nil && s.Confirmed.Digest == digest
	case change.Problem() != "":
		return false
	case change.RolledBack():
		return s.ReturnsTo(digest)
	default:
		return change.To.Digest == digest
	}
}

// Pods returns namespace/name of every Pod in the revisions that a node is confirmed to run or is changing to, sorted.
func Pods(dir string) ([]string, error) {
	store, err := View(dir)
	if err != nil {
		return nil, err
	}
	var digests []string
	if confirmed := store.state.Confirmed; confirmed != nil {
		digests = append(digests, confirmed.Digest)
	}
	if change := store.state.InProgress; change != nil {
		digests = append(digests, change.From.Digest, change.To.Digest)
	}
	var pods []string
	for _, digest := range digests {
		revision, err := store.Load(digest)
		if err != nil {
			return nil, err
		}
		for _, manifest := range revision.Manifests {
			pods = append(pods, manifest.String())
		}
	}
	slices.Sort(pods)
	return slices.Compact(pods), nil
}
