package gitsrc

import (
	"bytes"
	"io/fs"
	"maps"
	"sync"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"
)

// treeFS is the read-only file system of a commit.
type treeFS struct {
	cache   *cache
	root    treeEntry
	modTime time.Time
	limits  Limits

	// mu serializes reads because go-git's object store is not safe for concurrent use.
	mu   sync.Mutex
	dirs map[plumbing.Hash][]treeEntry
	// countedFiles is the set of files that have already been counted toward the limits.
	countedFiles map[string]bool
	totalBytes   int64
}

var (
	_ fs.ReadFileFS = (*treeFS)(nil)
	_ fs.ReadDirFS  = (*treeFS)(nil)
	_ fs.StatFS     = (*treeFS)(nil)
)

func newTreeFS(c *cache, o *object.Commit, limits Limits) *treeFS {
	return &treeFS{
		cache:        c,
		root:         treeEntry{name: ".", mode: 0o040000, hash: o.TreeHash},
		modTime:      o.Committer.When,
		limits:       limits,
		dirs:         map[plumbing.Hash][]treeEntry{},
		countedFiles: map[string]bool{},
	}
}

// clone returns the same files with limits of their own.
func (t *treeFS) clone() *treeFS {
	t.mu.Lock()
	defer t.mu.Unlock()
	return &treeFS{cache: t.cache, root: t.root, modTime: t.modTime, limits: t.limits, dirs: maps.Clone(t.dirs), countedFiles: map[string]bool{}}
}

// Open opens a file or directory. The content of a file is read immediately.
func (t *treeFS) Open(name string) (fs.File, error) {
	return readEntry(t, "open", name, func(e treeEntry) (fs.File, error) {
		if e.mode.isDir() {
			list, err := t.listDir(name, e)
			return &openDir{info: t.newFileInfo(e, 0), entries: list}, err
		}
		data, err := t.readBlob(name, e)
		return &openFile{bytes.NewReader(data), t.newFileInfo(e, int64(len(data)))}, err
	})
}

// ReadFile returns the content of a file.
func (t *treeFS) ReadFile(name string) ([]byte, error) {
	return readEntry(t, "read", name, func(e treeEntry) ([]byte, error) {
		if e.mode.isDir() {
			return nil, errIsDir
		}
		return t.readBlob(name, e)
	})
}

// ReadDir returns the entries of a directory, sorted by name.
func (t *treeFS) ReadDir(name string) ([]fs.DirEntry, error) {
	return readEntry(t, "readdir", name, func(e treeEntry) ([]fs.DirEntry, error) {
		if !e.mode.isDir() {
			return nil, errNotDir
		}
		return t.listDir(name, e)
	})
}

// Stat returns information about a file or directory without reading its content.
func (t *treeFS) Stat(name string) (fs.FileInfo, error) {
	return readEntry(t, "stat", name, t.statEntry)
}

// readEntry looks up the named entry and returns the result of calling read on it. Errors are wrapped in *fs.PathError.
func readEntry[T any](t *treeFS, op, name string, read func(treeEntry) (T, error)) (result T, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e, err := t.lookup(name)
	if err == nil {
		if result, err = read(e); err == nil {
			return result, nil
		}
	}
	var zero T
	return zero, newPathError(op, name, err)
}

// newPathError wraps err in an *fs.PathError. If err is a *LimitError without a path, its path is set as well.
func newPathError(op, name string, err error) error {
	if err == nil {
		return nil
	}
	if limit, ok := err.(*LimitError); ok && limit.Path == "" {
		limit.Path = name
	}
	return &fs.PathError{Op: op, Path: name, Err: err}
}
