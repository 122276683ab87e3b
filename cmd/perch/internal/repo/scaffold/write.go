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

// Write writes the new files into the folder, and nothing elsewhere. The fleet file is the last by its name: without it a folder is no
// repository, and an overlay that it does not name has no effect. If a step fails, those before are undone.
func (r Repository) Write(folder string) (err error) {
	var undo []func() error
	defer func() {
		if err == nil {
			return
		}
		for _, back := range slices.Backward(undo) {
			err = errors.Join(err, back())
		}
	}()
	for _, part := range r.parts() {
		if _, err := os.Lstat(filepath.Join(folder, part)); err == nil {
			return fmt.Errorf("%s has come into being meanwhile", filepath.Join(folder, part))
		}
	}
	for _, name := range append(slices.Sorted(maps.Keys(r.files)), r.stale...) {
		file := filepath.Join(folder, filepath.FromSlash(name))
		made, err := makeFolders(filepath.Dir(file))
		undo = append(undo, func() error { return os.RemoveAll(made) })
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
			return os.WriteFile(file, old, 0o644) //nolint:gosec // a repository holds no secrets, and is there to be read
		})
		if slices.Contains(r.stale, name) {
			err = durable.Remove(file)
		} else if isNew || !bytes.Equal(old, r.files[name]) {
			err = os.WriteFile(file, r.files[name], 0o644) //nolint:gosec // likewise
		}
		if err != nil {
			return err
		}
	}
	return durable.SyncDir(folder)
}

// parts returns the files and folders that must not exist yet.
func (r Repository) parts() []string {
	_, isNew := r.files[baseFile]
	switch {
	case r.IsUpdate:
		return nil
	case isNew:
		return []string{readmeFile, baseFolder, "components", overlaysFolder}
	}
	return []string{filepath.FromSlash(r.Overlay)}
}

// makeFolders creates a folder and those above it. It returns the topmost new one; empty if there is none.
func makeFolders(folder string) (made string, err error) {
	for path := folder; ; path = filepath.Dir(path) {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			return made, os.MkdirAll(folder, 0o755)
		}
		made = path
	}
}
