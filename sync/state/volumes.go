package state

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// volumesDir keeps the files that Pods mount in place of ConfigMaps and Secrets, one file for each mounted folder. An older perch ignores it. Encrypted
// files stay as sops has written them.
const volumesDir = "volumes"

// KeepVolumes stores the mounted files of a revision. A revision that was read from the disk has none: they are stored already.
func (s *Store) KeepVolumes(manifests render.Manifests) error {
	seen := map[string]bool{} // folders that differ only in their recipients are kept once
	for _, manifest := range manifests {
		for _, folder := range manifest.Volumes {
			digest := folder.Digest()
			if seen[digest] {
				continue
			}
			seen[digest] = true
			if kept, err := s.Volume(digest); err == nil && bytes.Equal(kept.Encode(), folder.Encode()) { // else the recipients have changed
				continue
			}
			if err := s.writeVolume(digest, folder); err != nil {
				return fmt.Errorf("keep the files of Pod %s: %w", manifest, err)
			}
		}
	}
	return nil
}

func (s *Store) writeVolume(digest string, folder configmap.Folder) error {
	err := os.Mkdir(filepath.Join(s.dir, volumesDir), 0o700)
	if err == nil {
		err = durable.SyncDir(s.dir)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return durable.WriteFile(s.volumePath(digest), folder.Encode())
}

// Volume returns the folder of a digest that a kept revision names.
func (s *Store) Volume(digest string) (configmap.Folder, error) {
	data, err := os.ReadFile(s.volumePath(digest))
	if err != nil {
		return configmap.Folder{}, err
	}
	folder, err := configmap.Decode(digest, data)
	if err != nil {
		return folder, fmt.Errorf("read %s: %w", s.volumePath(digest), err)
	}
	return folder, nil
}

// HasVolumes reports whether there are any, or have been.
func (s *Store) HasVolumes() bool {
	_, err := os.Stat(filepath.Join(s.dir, volumesDir))
	return err == nil
}

func (s *Store) volumePath(digest string) string { return filepath.Join(s.dir, volumesDir, digest) }

// UnnamedVolumes returns the digests of the folders whose files are kept here although no kept revision names them any more.
func (s *Store) UnnamedVolumes() ([]string, error) {
	entries, err := os.ReadDir(filepath.Join(s.dir, volumesDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	named, namedErr := s.namedVolumes()
	if err := errors.Join(err, namedErr); err != nil {
		return nil, err
	}
	var unnamed []string
	for _, entry := range entries {
		if !slices.Contains(named, entry.Name()) {
			unnamed = append(unnamed, entry.Name())
		}
	}
	return unnamed, nil
}

// namedVolumes returns the digests that the manifests of kept revisions name. An unreadable revision is an error, since it may name any.
func (s *Store) namedVolumes() (digests []string, err error) {
	err = filepath.WalkDir(filepath.Join(s.dir, revisionsDir), func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".yaml" {
			return err
		}
		data, err := os.ReadFile(path)
		digests = append(digests, configmap.Named(data)...)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the kept revisions: %w", err)
	}
	return digests, nil
}

// DropVolume removes the files of a folder that is gone.
func (s *Store) DropVolume(digest string) error { return durable.Remove(s.volumePath(digest)) }
