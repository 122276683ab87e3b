package volumes

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"syscall"

	"github.com/perch-gitops/perch/render/configmap"
)

// difference describes one path in a volume that has drifted.
type difference struct {
	// name is the path relative to the volume.
	name        string
	description string
	isDirectory bool
	// isMissing is true if nothing has taken the place of the path.
	isMissing bool
	// file is the desired file. It is nil for a directory or an added path.
	file   *configmap.File
	repair func() error
}

// compare returns the differences in an existing volume in repair order, with each directory before its contents.
func (v *volume) compare() ([]difference, error) {
	sums, err := v.loadChecksums()
	if err != nil {
		return nil, err
	}
	c := comparison{volume: v, checksums: sums}
	for _, name := range v.directories {
		c.compareDirectory(name)
	}
	for _, file := range v.desired.Files {
		c.compareFile(file)
	}
	c.findAddedPaths()
	return c.differences, nil
}

// comparison holds the state of one call to compare.
type comparison struct {
	*volume
	checksums checksums
	// missing lists the directories that must be created.
	missing     []string
	differences []difference
}

// lstat returns a path's metadata, or nil if it does not exist. It does not descend into a missing directory, because a
// symbolic link may have replaced it.
func (c *comparison) lstat(name string) fs.FileInfo {
	if slices.Contains(c.missing, path.Dir(name)) {
		return nil
	}
	info, err := c.root.Lstat(c.path(name))
	if err != nil {
		return nil
	}
	return info
}

// isAbsent reports whether a path can be created without replacing anything, in its own place or in that of a directory above it.
func (c *comparison) isAbsent(name string) bool {
	if parent := path.Dir(name); parent != name && slices.Contains(c.missing, parent) {
		return c.isAbsent(parent)
	}
	return c.lstat(name) == nil
}

func (c *comparison) compareDirectory(name string) {
	d := difference{name: name, isDirectory: true}
	switch info := c.lstat(name); {
	case info == nil || !info.IsDir():
		c.missing = append(c.missing, name)
		d.isMissing = c.isAbsent(name)
		d.description = fmt.Sprintf("directory %q is missing", name)
		d.repair = func() error { return c.replaceDirectory(name) }
	case info.Mode().Perm() != directoryMode:
		d.description = fmt.Sprintf("directory %q has mode %#o", name, info.Mode().Perm())
		d.repair = func() error { return c.resetDirectoryMode(c.path(name)) }
	default:
		return
	}
	c.differences = append(c.differences, d)
}

func (c *comparison) compareFile(file configmap.File) {
	if drift := c.describeFileDrift(file); drift != "" {
		c.differences = append(c.differences, difference{
			name:        file.Path,
			description: fmt.Sprintf("%q %s", file.Path, drift),
			isMissing:   c.isAbsent(file.Path),
			file:        &file,
			repair:      func() error { return c.replaceFile(file) },
		})
	}
}

// describeFileDrift describes how a file differs from the desired one. It returns an empty string if there is no drift.
func (c *comparison) describeFileDrift(file configmap.File) string {
	info := c.lstat(file.Path)
	switch {
	case info == nil:
		return "is missing"
	case !info.Mode().IsRegular():
		return "is not a regular file"
	case info.Mode() != fs.FileMode(file.Mode):
		return fmt.Sprintf("has mode %#o", info.Mode().Perm())
	case ownerOf(info) != os.Geteuid():
		return "is owned by another user"
	}
	f, err := c.open(c.path(file.Path))
	if err != nil {
		return "cannot be read"
	}
	defer f.Close() //nolint:errcheck // It is open only for reading.
	switch {
	case !hasDesiredACL(f, file, c.desired.Group):
		return "has a different access control list"
	case !c.hasContent(f, file):
		return "has different content"
	}
	return ""
}

func (c *comparison) hasContent(actual io.Reader, file configmap.File) bool {
	if file.Encrypted != nil {
		return c.checksums.matches(file.Path, actual)
	}
	data, err := io.ReadAll(io.LimitReader(actual, int64(len(file.Data))+1))
	return err == nil && bytes.Equal(data, file.Data)
}

func (c *comparison) findAddedPaths() {
	desired := c.desired.Paths()
	for _, dir := range c.directories {
		if slices.Contains(c.missing, dir) {
			continue
		}
		entries, err := fs.ReadDir(c.root.FS(), c.path(dir))
		if err != nil {
			// The directory is being removed, which the next comparison detects.
			continue
		}
		for _, entry := range entries {
			if name := path.Join(dir, entry.Name()); !desired[name] {
				c.differences = append(c.differences, difference{
					name:        name,
					description: fmt.Sprintf("%q was added", name),
					repair:      func() error { return c.root.RemoveAll(c.path(name)) },
				})
			}
		}
	}
}

// open opens a file for reading. It does not block if a named pipe has taken the file's place.
func (v *volume) open(name string) (*os.File, error) {
	return v.root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
}

// maxReadBytes limits the size of a file that readFile loads. It is the limit of a ConfigMap (k8s.io/api/core/v1,
// MaxSecretSize).
const maxReadBytes = 1 << 20

// readFile returns the content of a regular file. It reports false for anything else, and for a file that is too large.
func (v *volume) readFile(name string) ([]byte, bool) {
	if info, err := v.root.Lstat(name); err != nil || !info.Mode().IsRegular() {
		return nil, false
	}
	f, err := v.open(name)
	if err != nil {
		return nil, false
	}
	defer f.Close() //nolint:errcheck // It is open only for reading.
	data, err := io.ReadAll(io.LimitReader(f, maxReadBytes+1))
	return data, err == nil && len(data) <= maxReadBytes
}
