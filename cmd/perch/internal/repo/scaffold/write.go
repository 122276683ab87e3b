package scaffold

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/perch-gitops/perch/internal/durable"
)

// Write writes the pending changes to dir and touches nothing outside it. Files are written in lexical order, so the fleet
// file comes last: without it the directory is not a repository, and an overlay that it does not list has no effect. If a
// step fails, the earlier steps are undone.
func (r Repository) Write(dir string) (err error) {
	var undo []func() error
	defer func() {
		if err == nil {
			return
		}
		for _, undoStep := range slices.Backward(undo) {
			err = errors.Join(err, undoStep())
		}
	}()
	for _, path := range r.newPaths() {
		if _, err := os.Lstat(filepath.Join(dir, path)); err == nil {
			return fmt.Errorf("%s was created by another process", filepath.Join(dir, path))
		}
	}
	for _, name := range append(slices.Sorted(maps.Keys(r.files)), r.removedFiles...) {
		file := filepath.Join(dir, filepath.FromSlash(name))
		created, err := createDirs(filepath.Dir(file))
		undo = append(undo, func() error { return os.RemoveAll(created) })
		if err != nil {
			return err
		}
		old, err := os.ReadFile(file)
		isNew := errors.Is(err, fs.ErrNotExist)
		if err != nil && !isNew {
			return err
		}
		undo = append(undo, func() error {
			if isNew {
				return durable.Remove(file)
			}
			return os.WriteFile(file, old, 0o644) //nolint:gosec // Repository files contain no secrets.
		})
		if slices.Contains(r.removedFiles, name) {
			err = durable.Remove(file)
		} else if isNew || !bytes.Equal(old, r.files[name]) {
			err = os.WriteFile(file, r.files[name], 0o644) //nolint:gosec // Repository files contain no secrets.
		}
		if err != nil {
			return err
		}
	}
	return durable.SyncDir(dir)
}

// newPaths returns the files and directories that must not exist before Write.
func (r Repository) newPaths() []string {
	_, isNew := r.files[baseFile]
	switch {
	case r.IsUpdate:
		return nil
	case isNew:
		return []string{readmeFile, baseDir, "components", overlaysDir}
	}
	return []string{filepath.FromSlash(r.Overlay)}
}

// createDirs creates dir and any missing parents. It returns the topmost directory that it created, or "" if dir existed.
func createDirs(dir string) (created string, err error) {
	for path := dir; ; path = filepath.Dir(path) {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			return created, os.MkdirAll(dir, 0o755) //nolint:gosec // Repository directories are not private.
		}
		created = path
	}
}
