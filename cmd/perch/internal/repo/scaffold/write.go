package scaffold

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
// file is replaced atomically. If a step fails, the earlier steps are undone.
func (r Repository) Write(dir string) error {
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(r.tree.files)), slices.Sorted(maps.Keys(r.tree.removed))) {
		if !fs.ValidPath(name) {
			return fmt.Errorf("%s would have to change, but it is outside %s, and other clusters may use it; nothing was written", name, dir)
		}
	}
	created, err := createDirs(dir)
	if err == nil {
		err = r.writeFiles(dir)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(created))
	}
	return nil
}

func (r Repository) writeFiles(dir string) (err error) {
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
	for _, name := range r.newPaths {
		if _, err := os.Lstat(filepath.Join(dir, name)); err == nil {
			return fmt.Errorf("%s was created by another process", filepath.Join(dir, name))
		}
	}
	removed := slices.Sorted(maps.Keys(r.tree.removed))
	for _, name := range append(slices.Sorted(maps.Keys(r.tree.files)), removed...) {
		// Reading through the root fails for a symbolic link that leaves the repository.
		old, err := root.ReadFile(name)
		isNew := errors.Is(err, fs.ErrNotExist)
		if err != nil && !isNew {
			return err
		}
		file := filepath.Join(dir, filepath.FromSlash(name))
		created, err := createDirs(filepath.Dir(file))
		undo = append(undo, func() error { return os.RemoveAll(created) })
		switch {
		case err != nil:
		case r.tree.removed[name]:
			err = durable.Remove(file)
		case !isNew && bytes.Equal(old, r.tree.files[name]):
			continue
		default:
			err = durable.ReplaceIn(root, name, r.tree.files[name])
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

// IsEmptyDir reports whether dir is missing or contains nothing but .git.
func IsEmptyDir(dir string) (bool, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	return err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != ".git" }), err
}
