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

// volumesDir stores the files that Pods mount in place of ConfigMaps and Secrets, with one file per volume. Older
// releases ignore it. Encrypted files are stored as sops wrote them.
const volumesDir = "volumes"

// SaveVolumes stores the volumes of the given manifests. Manifests that were loaded from the store carry no volumes,
// because those are already stored.
func (s *Store) SaveVolumes(manifests render.Manifests) error {
	seen := map[string]bool{} // Volumes that differ only in their recipients are stored once.
	for _, manifest := range manifests {
		for _, volume := range manifest.Volumes {
			digest := volume.Digest()
			if seen[digest] {
				continue
			}
			seen[digest] = true
			// The digest does not cover the recipients, so the content is compared too.
			if stored, err := s.LoadVolume(digest); err == nil && bytes.Equal(stored.Encode(), volume.Encode()) {
				continue
			}
			if err := s.writeVolume(digest, volume); err != nil {
				return fmt.Errorf("store the files of Pod %s: %w", manifest, err)
			}
		}
	}
	return nil
}

func (s *Store) writeVolume(digest string, volume configmap.Directory) error {
	err := os.Mkdir(filepath.Join(s.dir, volumesDir), 0o700)
	if err == nil {
		err = durable.SyncDir(s.dir)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return durable.WriteFile(s.volumePath(digest), volume.Encode())
}

// LoadVolume returns the stored volume with the given digest.
func (s *Store) LoadVolume(digest string) (configmap.Directory, error) {
	data, err := os.ReadFile(s.volumePath(digest))
	if err != nil {
		return configmap.Directory{}, err
	}
	volume, err := configmap.Decode(digest, data)
	if err != nil {
		return volume, fmt.Errorf("read %s: %w", s.volumePath(digest), err)
	}
	return volume, nil
}

// WithVolumes returns a copy of manifests that were read from disk, with those of their volumes that are stored.
func (s *Store) WithVolumes(manifests render.Manifests) render.Manifests {
	manifests = slices.Clone(manifests)
	for i, manifest := range manifests {
		if len(manifest.Volumes) > 0 { // It was rendered.
			continue
		}
		for _, digest := range configmap.ReferencedDigests(manifest.Data) {
			if volume, err := s.LoadVolume(digest); err == nil {
				manifests[i].Volumes = append(manifests[i].Volumes, volume)
			}
		}
	}
	return manifests
}

// HasVolumes reports whether any volume has ever been stored.
func (s *Store) HasVolumes() bool {
	_, err := os.Stat(filepath.Join(s.dir, volumesDir))
	return err == nil
}

func (s *Store) volumePath(digest string) string { return filepath.Join(s.dir, volumesDir, digest) }

// UnreferencedVolumes returns the digests of the stored volumes that no stored revision refers to.
func (s *Store) UnreferencedVolumes() ([]string, error) {
	entries, err := os.ReadDir(filepath.Join(s.dir, volumesDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	referenced, referencedErr := s.referencedVolumes()
	if err := errors.Join(err, referencedErr); err != nil {
		return nil, err
	}
	var unreferenced []string
	for _, entry := range entries {
		if !slices.Contains(referenced, entry.Name()) {
			unreferenced = append(unreferenced, entry.Name())
		}
	}
	return unreferenced, nil
}

// referencedVolumes returns the digests of the volumes that stored revisions refer to. An unreadable revision is an
// error, because it may refer to any volume.
func (s *Store) referencedVolumes() (digests []string, err error) {
	err = filepath.WalkDir(filepath.Join(s.dir, revisionsDir), func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".yaml" {
			return err
		}
		data, err := os.ReadFile(path) //nolint:gosec // Only the agent writes to the state directory.
		digests = append(digests, configmap.ReferencedDigests(data)...)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the stored revisions: %w", err)
	}
	return digests, nil
}

// RemoveVolume removes the stored copy of a volume.
func (s *Store) RemoveVolume(digest string) error { return durable.Remove(s.volumePath(digest)) }
