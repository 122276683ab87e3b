package gitsrc

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"time"
)

var (
	errIsDir  = errors.New("is a directory")
	errNotDir = errors.New("not a directory")
)

// validateMode returns an error unless mode is that of a regular file or a directory.
func validateMode(name string, mode gitMode) error {
	switch {
	case mode.isRegular(), mode.isDir():
		return nil
	case mode.isSymlink():
		return fmt.Errorf("%q is a symbolic link, which is not supported; commit the file itself", name)
	case mode.isSubmodule():
		return fmt.Errorf("%q is a submodule, which is not supported; commit its files directly", name)
	}
	return fmt.Errorf("%q has unknown mode %o", name, uint32(mode))
}

// fileInfo implements fs.FileInfo for a tree entry.
type fileInfo struct {
	treeEntry
	size    int64
	modTime time.Time
}

func (i fileInfo) Name() string       { return i.name }
func (i fileInfo) Size() int64        { return i.size }
func (i fileInfo) Mode() fs.FileMode  { return i.mode.fsMode() }
func (i fileInfo) ModTime() time.Time { return i.modTime }
func (i fileInfo) IsDir() bool        { return i.mode.isDir() }
func (i fileInfo) Sys() any           { return nil }

func (t *treeFS) newFileInfo(e treeEntry, size int64) fileInfo { return fileInfo{e, size, t.modTime} }

// statEntry returns the file information for an entry. It reads the size of a file but not its content.
func (t *treeFS) statEntry(e treeEntry) (fs.FileInfo, error) {
	if !e.mode.isRegular() {
		return t.newFileInfo(e, 0), nil
	}
	size, err := t.cache.objectSize(e.hash)
	if err != nil {
		return nil, err
	}
	return t.newFileInfo(e, size), nil
}

// listDir returns the entries of a directory. A single unsafe name fails the whole listing, because a caller that walks
// the directory would propagate that name.
func (t *treeFS) listDir(name string, dir treeEntry) ([]fs.DirEntry, error) {
	entries, err := t.readTree(name, dir.hash)
	if err != nil {
		return nil, err
	}
	list := make([]fs.DirEntry, 0, len(entries))
	for _, e := range entries {
		if problem := describeUnsafeName(e.name); problem != "" {
			return nil, fmt.Errorf("name %q in directory %q %s", e.name, name, problem)
		}
		list = append(list, dirEntry{t, path.Join(name, e.name), e})
	}
	// Git sorts directories as if their names ended with a slash, whereas fs.ReadDirFS requires lexical order.
	slices.SortFunc(list, func(a, b fs.DirEntry) int { return cmp.Compare(a.Name(), b.Name()) })
	return list, nil
}

// dirEntry implements fs.DirEntry. The file size is read lazily by Info.
type dirEntry struct {
	tree *treeFS
	path string
	treeEntry
}

func (d dirEntry) Name() string      { return d.name }
func (d dirEntry) IsDir() bool       { return d.mode.isDir() }
func (d dirEntry) Type() fs.FileMode { return d.mode.fsMode().Type() }
func (d dirEntry) String() string    { return fs.FormatDirEntry(d) }

func (d dirEntry) Info() (fs.FileInfo, error) {
	d.tree.mu.Lock()
	defer d.tree.mu.Unlock()
	info, err := d.tree.statEntry(d.treeEntry)
	return info, newPathError("stat", d.path, err)
}

// openFile is an in-memory fs.File. It embeds bytes.Reader to support Seek and ReadAt.
type openFile struct {
	*bytes.Reader
	info fileInfo
}

func (f *openFile) Stat() (fs.FileInfo, error) { return f.info, nil }
func (f *openFile) Close() error               { return nil }

// openDir implements fs.ReadDirFile.
type openDir struct {
	info    fileInfo
	entries []fs.DirEntry
}

func (f *openDir) Stat() (fs.FileInfo, error) { return f.info, nil }
func (f *openDir) Close() error               { return nil }
func (f *openDir) Read([]byte) (int, error)   { return 0, newPathError("read", f.info.name, errIsDir) }

func (f *openDir) ReadDir(n int) ([]fs.DirEntry, error) {
	if n <= 0 {
		rest := f.entries
		f.entries = nil
		return rest, nil
	}
	if len(f.entries) == 0 {
		return nil, io.EOF
	}
	n = min(n, len(f.entries))
	page := f.entries[:n]
	f.entries = f.entries[n:]
	return page, nil
}
