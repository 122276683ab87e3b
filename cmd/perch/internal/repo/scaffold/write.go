package scaffold

import (
	"errors"
	"io/fs"
	"os"
	"slices"
)

// Write writes all pending changes to dir, or none of them.
func (r Repository) Write(dir string) error { return r.tree.Write(dir, r.newPaths...) }

// IsEmptyDir reports whether dir is missing or contains nothing but .git.
func IsEmptyDir(dir string) (bool, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	return err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != ".git" }), err
}
