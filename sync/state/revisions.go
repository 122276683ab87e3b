package state

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/render"
)

const (
	revisionsDir = "revisions"
	metaFile     = "meta.json"
	// stagingPrefix is the name prefix of a revision directory that is still being written.
	stagingPrefix      = ".staging-"
	maxUnusedRevisions = 10
)

type revisionMeta struct {
	Origin
	Files []string `json:"files"`
}

// Stage durably writes a revision to its own directory, outside the manifest directory. A corrupt copy is rewritten. An
// intact copy only gets a new modification time, which Prune uses.
func (s *Store) Stage(revision Revision) error {
	if err := s.SaveVolumes(revision.Manifests); err != nil {
		return fmt.Errorf("stage revision %s: %w", revision.Short(), err)
	}
	if _, err := s.Load(revision.Digest); err == nil {
		now := time.Now()
		os.Chtimes(s.revisionPath(revision.Digest), now, now) //nolint:errcheck // At worst, an unused revision is pruned earlier.
		return nil
	}
	staging := filepath.Join(s.dir, revisionsDir, stagingPrefix+revision.Digest)
	if err := os.RemoveAll(staging); err != nil {
		return fmt.Errorf("stage revision: %w", err)
	}
	if err := writeRevision(staging, revision); err != nil {
		return errors.Join(fmt.Errorf("stage revision %s: %w", revision.Short(), err), os.RemoveAll(staging))
	}
	final := s.revisionPath(revision.Digest)
	if err := os.RemoveAll(final); err != nil {
		return fmt.Errorf("stage revision: %w", err)
	}
	if err := os.Rename(staging, final); err != nil {
		return fmt.Errorf("stage revision: %w", err)
	}
	return durable.SyncDir(filepath.Dir(final))
}

// writeRevision writes a revision to a directory that is not read until it is complete. The directory is therefore
// synced only once, with the last file.
func writeRevision(dir string, revision Revision) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	m := revisionMeta{Origin: revision.Origin, Files: []string{}}
	for _, manifest := range revision.Manifests {
		data := manifest.Data
		if manifest.Stamp.UID != "" { // Older releases would treat the UID as content.
			data = manifest.Content()
		}
		if err := durable.Create(filepath.Join(dir, manifest.File), data, nil); err != nil {
			return err
		}
		m.Files = append(m.Files, manifest.File)
	}
	return durable.WriteJSON(filepath.Join(dir, metaFile), m)
}

// Load reads a staged revision and verifies its digest. The caller must set Source before applying the revision.
func (s *Store) Load(digest string) (Revision, error) {
	dir := s.revisionPath(digest)
	var m revisionMeta
	if err := readJSON(filepath.Join(dir, metaFile), &m); err != nil {
		return Revision{}, fmt.Errorf("load revision from %s: %w", dir, err)
	}
	revision := Revision{Origin: m.Origin}
	for _, file := range m.Files {
		manifest, err := s.readManifest(dir, file)
		if err != nil {
			return Revision{}, fmt.Errorf("load revision: %w", err)
		}
		revision.Manifests = append(revision.Manifests, manifest)
	}
	if got := revision.Manifests.Digest(); got != digest || m.Digest != digest {
		return Revision{}, fmt.Errorf("load revision: the manifests in %s are corrupt: unexpected digest %s", dir, sanitize.ShortHash(got))
	}
	return revision, nil
}

func (s *Store) readManifest(dir, file string) (render.Manifest, error) {
	if !filepath.IsLocal(file) || file != filepath.Base(file) {
		return render.Manifest{}, fmt.Errorf("%s: invalid file name %q", filepath.Join(dir, metaFile), file)
	}
	data, err := os.ReadFile(filepath.Join(dir, file))
	if err != nil {
		return render.Manifest{}, err
	}
	return s.Parse(file, data)
}

// Prune removes old revisions. It keeps the revisions that the state or a hold refers to, the previous revision, and
// the ten most recently used others.
func (s *Store) Prune() error {
	root := filepath.Join(s.dir, revisionsDir)
	entries, err := os.ReadDir(root)
	if err != nil {
		return fmt.Errorf("prune revisions: %w", err)
	}
	var old []fs.FileInfo
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && !s.isInUse(entry.Name()) {
			old = append(old, info)
		}
	}
	slices.SortFunc(old, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	for _, revision := range old[min(len(old), cmp.Or(s.Limits.Revisions, maxUnusedRevisions)):] {
		if err := os.RemoveAll(filepath.Join(root, revision.Name())); err != nil {
			return fmt.Errorf("prune revisions: %w", err)
		}
	}
	return nil
}

func (s *Store) isInUse(digest string) bool {
	if hasDigest(s.state.Confirmed, digest) || s.state.PreviousDigest() == digest {
		return true
	}
	if hold := s.Holds().Node; hold != nil && hold.Revision == digest {
		return true
	}
	change := s.state.InProgress
	if change == nil {
		return false
	}
	isEndOfChange := change.From.Digest == digest || change.To.Digest == digest
	return isEndOfChange || slices.Contains(change.ReplacedDigests, digest) || hasDigest(change.PinnedRevision, digest)
}

func (s *Store) revisionPath(digest string) string {
	return filepath.Join(s.dir, revisionsDir, digest)
}
