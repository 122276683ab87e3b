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

// ListRevisions returns the stored revisions, newest first. Their integrity is only verified when they are loaded.
func ListRevisions(dir string) ([]Origin, error) {
	entries, err := os.ReadDir(filepath.Join(dir, revisionsDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list revisions: %w", err)
	}
	var origins []Origin
	for _, entry := range entries {
		var meta revisionMeta
		if readJSON(filepath.Join(dir, revisionsDir, entry.Name(), metaFile), &meta) != nil || meta.Digest != entry.Name() {
			continue
		}
		if len(meta.Files) == 0 { // The empty revision of a new node is never a rollback target.
			continue
		}
		origins = append(origins, meta.Origin)
	}
	slices.SortStableFunc(origins, func(a, b Origin) int { return b.Time.Compare(a.Time) })
	return origins, nil
}

// NotFoundError reports that a prefix matches no stored revision, or more than one.
type NotFoundError struct{ error }

// FindRevision returns the stored revision whose digest or commit has the given prefix, or a NotFoundError. Several commits
// may produce the same revision, as a revert does. One commit may also have several revisions if files were adopted
// alongside it, in which case FindRevision returns the one that the node ran last.
func FindRevision(dir, prefix string) (Origin, error) {
	stored, err := ListRevisions(dir)
	if err != nil {
		return Origin{}, err
	}
	state, err := Read(dir)
	if err != nil {
		return Origin{}, err
	}
	aliases := slices.Clone(stored) // A stored revision records only the first commit that produced it.
	for _, revision := range state.Facts.Revisions {
		for _, commit := range slices.Concat(revision.Commits, revision.Aliases) {
			aliases = append(aliases, Origin{Digest: revision.Digest, Commit: commit})
		}
	}
	if state.Confirmed != nil {
		aliases = append(aliases, *state.Confirmed)
	}
	var matches []Origin
	matchedHashes := map[string]bool{}
	for _, origin := range stored {
		isMatch := false
		for _, alias := range aliases {
			if alias.Digest != origin.Digest {
				continue
			}
			for _, hash := range []string{alias.Digest, alias.Commit} {
				if hash != "" && strings.HasPrefix(hash, prefix) {
					isMatch = true
					matchedHashes[hash] = true
				}
			}
		}
		if isMatch {
			matches = append(matches, origin)
		}
	}
	if len(matchedHashes) == 1 {
		matches = []Origin{state.lastRunOrigin(matches)}
	}
	switch len(matches) {
	case 1:
		return matches[0], nil
	case 0:
		return Origin{}, &NotFoundError{fmt.Errorf("revision %q not found on this node; run `perch history` to list the stored revisions", prefix)}
	default:
		return Origin{}, &NotFoundError{fmt.Errorf("prefix %q is ambiguous: it matches %d revisions (%s and %s); use a longer prefix",
			prefix, len(matches), matches[0].Short(), matches[1].Short())}
	}
}

// lastRunOrigin returns the candidate that the node ran last, or the first one if none is known to have run.
func (s State) lastRunOrigin(candidates []Origin) Origin {
	return slices.MaxFunc(candidates, func(a, b Origin) int {
		return cmp.Compare(s.Facts.Revision(a.Digest).LastRun, s.Facts.Revision(b.Digest).LastRun)
	})
}

// PreviousDigest returns the digest of the revision that preceded the current revision, or the target of the change in
// progress. It returns an empty string if that revision is unknown.
func (s State) PreviousDigest() string {
	change := s.InProgress
	switch {
	case change != nil && change.OriginalFrom != "":
		return change.OriginalFrom
	case change == nil || change.From.Digest == change.To.Digest: // The node is not moving to another revision.
	case change.PinnedRevision != nil:
		return change.PinnedRevision.Digest
	case s.Confirmed != nil && s.Confirmed.Commit != "": // From may also contain adopted files, which a rollback keeps anyway.
		return s.Confirmed.Digest
	default:
		return change.From.Digest
	}
	if s.Confirmed == nil {
		return ""
	}
	return s.Facts.Revision(s.Confirmed.Digest).Previous
}

// IsRollbackTarget reports whether rolling back the change in progress would restore the given revision.
func (s State) IsRollbackTarget(digest string) bool {
	change := s.InProgress
	if change == nil || change.From.Digest == change.To.Digest {
		return false
	}
	return change.From.Digest == digest || hasDigest(change.PinnedRevision, digest) || hasDigest(s.Confirmed, digest)
}

// IsConvergingTo reports whether the node runs a revision, or will run it if the change in progress succeeds.
func (s State) IsConvergingTo(digest string) bool {
	change := s.InProgress
	switch {
	case change == nil:
		return hasDigest(s.Confirmed, digest)
	case !change.IsActive():
		return false
	case change.IsRollingBack():
		return s.IsRollbackTarget(digest)
	default:
		return change.To.Digest == digest
	}
}

func hasDigest(origin *Origin, digest string) bool { return origin != nil && origin.Digest == digest }

// ListPods returns the sorted namespace/name of every Pod in the confirmed revision and in the change in progress.
func ListPods(dir string) ([]string, error) {
	store, err := OpenReadOnly(dir)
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
