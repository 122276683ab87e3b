package edit

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/perch-gitops/perch/internal/durable"
)

// Write writes the pending changes to dir and touches nothing outside it. Files are written in lexical order, so the fleet
// file comes last: without it the directory is not a repository, and an overlay that it does not list has no effect. Each
// file is replaced atomically. If a step fails, the earlier steps are undone. None of newPaths may exist yet.
func (t Tree) Write(dir string, newPaths ...string) error {
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(t.Files)), slices.Sorted(maps.Keys(t.Removed))) {
		if !fs.ValidPath(name) {
			return fmt.Errorf("%s would have to change, but it is outside %s, and other clusters may use it; nothing was written", name, dir)
		}
	}
	created, err := createDirs(dir)
	if err == nil {
		err = t.writeFiles(dir, newPaths)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(created))
	}
	return nil
}

func (t Tree) writeFiles(dir string, newPaths []string) (err error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	var undo []func() error
	defer func() {
		if err == nil {
			return
		}
		for _, undoStep := range slices.Backward(undo) {
			err = errors.Join(err, undoStep())
		}
	}()
	for _, name := range newPaths {
		if _, err := os.Lstat(filepath.Join(dir, name)); err == nil {
			return fmt.Errorf("%s was created by another process", filepath.Join(dir, name))
		}
	}
	removed := slices.Sorted(maps.Keys(t.Removed))
	for _, name := range append(slices.Sorted(maps.Keys(t.Files)), removed...) {
		// Reading through the root fails for a symbolic link that leaves the repository.
		old, err := root.ReadFile(name)
		isNew := errors.Is(err, fs.ErrNotExist)
		if err != nil && !isNew {
			return err
		}
		if original, isRecorded := t.Originals[name]; isRecorded && !bytes.Equal(old, original) {
			return fmt.Errorf("%s was modified by another process", name)
		}
		file := filepath.Join(dir, filepath.FromSlash(name))
		created, err := createDirs(filepath.Dir(file))
		undo = append(undo, func() error { return os.RemoveAll(created) })
		switch {
		case err != nil:
		case t.Removed[name]:
			err = durable.Remove(file)
		case !isNew && bytes.Equal(old, t.Files[name]):
			continue
		default:
			err = durable.ReplaceIn(root, name, t.Files[name])
		}
		if err != nil {
			return err
		}
		undo = append(undo, func() error {
			if isNew {
				return durable.Remove(file)
			}
			return durable.ReplaceIn(root, name, old)
		})
	}
	if err := durable.SyncDir(dir); err != nil {
		return err
	}
	for _, name := range removed {
		removeEmptyDirs(dir, path.Dir(name))
	}
	return nil
}

// removeEmptyDirs removes a directory of the repository in root, and its parents, as far as they are empty.
func removeEmptyDirs(root, dir string) {
	for ; dir != "."; dir = path.Dir(dir) {
		name := filepath.Join(root, filepath.FromSlash(dir))
		if info, err := os.Lstat(name); err != nil || !info.IsDir() || os.Remove(name) != nil {
			return
		}
	}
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
