package gitsrc

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
)

// lookup returns the entry at the given path. It reads only the directories on that path.
func (t *treeFS) lookup(name string) (treeEntry, error) {
	if !fs.ValidPath(name) {
		return treeEntry{}, fs.ErrInvalid
	}
	if int64(len(name)) > t.limits.PathBytes {
		return treeEntry{}, &LimitError{What: "bytes in a path", Limit: t.limits.PathBytes}
	}
	current := t.root
	if name == "." {
		return current, nil
	}
	names := strings.Split(name, "/")
	if int64(len(names)) > t.limits.Depth {
		return treeEntry{}, &LimitError{What: "directories in a path", Limit: t.limits.Depth}
	}
	for i, part := range names {
		partialPath := path.Join(names[:i+1]...)
		if problem := describeUnsafeName(part); problem != "" {
			return treeEntry{}, fmt.Errorf("name %q %s", part, problem)
		}
		if !current.mode.isDir() {
			return treeEntry{}, fs.ErrNotExist
		}
		entries, err := t.readTree(path.Dir(partialPath), current.hash)
		if err != nil {
			return treeEntry{}, err
		}
		index := slices.IndexFunc(entries, func(e treeEntry) bool { return e.name == part })
		if index < 0 {
			return treeEntry{}, fs.ErrNotExist
		}
		current = entries[index]
		if err := validateMode(partialPath, current.mode); err != nil {
			return treeEntry{}, err
		}
	}
	return current, nil
}

// readTree returns the entries of the tree object h. The name is used only in errors.
func (t *treeFS) readTree(name string, h plumbing.Hash) ([]treeEntry, error) {
	if entries, ok := t.dirs[h]; ok {
		return entries, nil
	}
	tooMany := &LimitError{What: "entries in a directory", Path: name, Limit: t.limits.FolderEntries}
	if t.cache.isUnmanaged { // In a user's repository, it is faster to load the object than to look up its size first.
		if _, err := t.cache.hasObject(h); err != nil {
			return nil, err
		}
	}
	size, err := t.cache.objectSize(h)
	if err != nil {
		return nil, err
	}
	// No legitimate entry is larger than a mode, a hash and a name of 4096 bytes.
	if size/(32+4096) > t.limits.FolderEntries {
		return nil, tooMany
	}
	data, err := t.cache.readObject(plumbing.TreeObject, h)
	if err != nil {
		return nil, err
	}
	entries, err := parseTree(data)
	if int64(len(entries)) > t.limits.FolderEntries {
		return nil, tooMany
	}
	if err != nil {
		return nil, &malformedTreeError{dir: name, err: err}
	}
	t.dirs[h] = entries
	return entries, nil
}

// readBlob counts a file toward the limits and returns its content.
func (t *treeFS) readBlob(name string, e treeEntry) ([]byte, error) {
	size, err := t.cache.objectSize(e.hash)
	if err != nil {
		return nil, err
	}
	if size > t.limits.FileBytes {
		return nil, &LimitError{What: "bytes in one file", Limit: t.limits.FileBytes}
	}
	// Anyone with push access can make a file entry point to a tree. This is not cache damage, because a new clone
	// would have the same content.
	if kind, err := t.cache.objectType(e.hash); err != nil {
		return nil, err
	} else if kind != plumbing.BlobObject {
		return nil, fmt.Errorf("expected a file, found a %s", kind)
	}
	if !t.countedFiles[name] {
		if int64(len(t.countedFiles)) >= t.limits.Files {
			return nil, &LimitError{What: "files read from one commit", Limit: t.limits.Files}
		}
		if t.totalBytes+size > t.limits.TotalBytes {
			return nil, &LimitError{What: "bytes read from one commit", Limit: t.limits.TotalBytes}
		}
		t.countedFiles[name] = true
		t.totalBytes += size
	}
	return t.cache.readObject(plumbing.BlobObject, e.hash)
}
