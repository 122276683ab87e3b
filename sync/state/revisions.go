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
	"github.com/perch-gitops/perch/render"
)

const (
	revisionsDir  = "revisions"
	metaFile      = "meta.json"
	unfinished    = ".staging-" // prefix of a revision folder that is being written
	keepRevisions = 10
)

type meta struct {
	Origin
	Files []string `json:"files"`
}

// Stage writes a revision durably to its folder, outside staticPodPath. A damaged copy is written again. An intact one only gets a new modification
// time, which Prune goes by.
func (s *Store) Stage(revision Revision) error {
	if err := s.KeepVolumes(revision.Manifests); err != nil {
		return fmt.Errorf("stage revision %s: %w", revision.Short(), err)
	}
	if _, err := s.Load(revision.Digest); err == nil {
		now := time.Now()
		os.Chtimes(s.revisionPath(revision.Digest), now, now) //nolint:errcheck // it is forgotten sooner then, if the state does not name it
		return nil
	}
	staging := filepath.Join(s.dir, revisionsDir, unfinished+revision.Digest)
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

// writeRevision writes a folder that nobody reads until it is whole: the names in it get to the disk together, with the last one.
func writeRevision(dir string, revision Revision) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	m := meta{Origin: revision.Origin, Files: []string{}}
	for _, manifest := range revision.Manifests {
		data := manifest.Data
		if manifest.Stamp.UID != "" { // an older perch would take it for content
			data = manifest.Content()
		}
		if err := durable.Create(filepath.Join(dir, manifest.File), data, nil); err != nil {
			return err
		}
		m.Files = append(m.Files, manifest.File)
	}
	return durable.WriteJSON(filepath.Join(dir, metaFile), m)
}

// Load reads a staged revision back and proves by its digest that it is the one that was staged.
func (s *Store) Load(digest string) (Revision, error) {
	dir := s.revisionPath(digest)
	var m meta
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
		return Revision{}, fmt.Errorf("load revision: %s holds other manifests than were stored there (digest %s): the disk has damaged them", dir, shorten(got))
	}
	return revision, nil
}

func (s *Store) readManifest(dir, file string) (render.Manifest, error) {
	if !filepath.IsLocal(file) || file != filepath.Base(file) {
		return render.Manifest{}, fmt.Errorf("%s names the file %q", filepath.Join(dir, metaFile), file)
	}
	data, err := os.ReadFile(filepath.Join(dir, file))
	if err != nil {
		return render.Manifest{}, err
	}
	return s.Parse(file, data)
}

// Prune keeps the ten revisions that were used last, those that the state names, and the one that the node ran before. It removes the others.
func (s *Store) Prune() error {
	root := filepath.Join(s.dir, revisionsDir)
	entries, err := os.ReadDir(root)
	if err != nil {
		return fmt.Errorf("prune revisions: %w", err)
	}
	var old []fs.FileInfo
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && !s.inUse(entry.Name()) {
			old = append(old, info)
		}
	}
	slices.SortFunc(old, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	for _, revision := range old[min(len(old), cmp.Or(s.Limits.Revisions, keepRevisions)):] {
		if err := os.RemoveAll(filepath.Join(root, revision.Name())); err != nil {
			return fmt.Errorf("prune revisions: %w", err)
		}
	}
	return nil
}

func (s *Store) inUse(digest string) bool {
	if s.state.Confirmed != nil && s.state.Confirmed.Digest == digest || s.state.Before() == digest {
		return true
	}
	if hold := s.Holds().Node; hold != nil && hold.Revision == digest {
		return true
	}
	change := s.state.InProgress
	return change != nil && (change.From.Digest == digest || change.To.Digest == digest || slices.Contains(change.Left, digest) ||
		change.Keeps != nil && change.Keeps.Digest == digest)
}

func (s *Store) revisionPath(digest string) string {
	return filepath.Join(s.dir, revisionsDir, digest)
}
