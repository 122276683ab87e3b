// Package powercut says what a disk may hold after the power went.
//
// POSIX promises little: what a file holds is safe after fsync of the file, and the names in a folder are safe after fsync
// of the folder. Without that, each may be lost on its own. A Disk is told what was done to it and keeps both: what a
// program sees, and what is safe.
package powercut

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Disk is a folder and all below it. Paths are relative to it.
type Disk struct {
	// HasAtomicRenames makes a sync of either directory of a rename persist both of its halves. A journaling file system
	// commits them in one transaction, and never leaves a directory with two names.
	HasAtomicRenames bool

	root    *node
	renames []rename
}

// rename is a rename between two directories, neither of which has been synced since.
type rename struct {
	from, to         *node
	oldName, newName string
	moved            *node
}

// node is a file or a folder.
type node struct {
	folder     bool
	data, safe string           // a file's content, and what of it a power cut leaves
	names      map[string]*node // a folder's
	safeNames  map[string]*node
}

func newFolder() *node {
	return &node{folder: true, names: map[string]*node{}, safeNames: map[string]*node{}}
}

// Read returns the disk that a folder is. All of it is safe.
func Read(dir string) (*Disk, error) {
	d := &Disk{root: newFolder()}
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		made := newFolder()
		if !entry.IsDir() {
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			made = &node{data: string(data), safe: string(data)}
		}
		name, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		parent := d.at(filepath.Dir(name))
		parent.names[filepath.Base(name)], parent.safeNames[filepath.Base(name)] = made, made
		return nil
	})
	return d, err
}

// at returns what a path names, or nil.
func (d *Disk) at(path string) *node {
	found := d.root
	for _, name := range strings.Split(filepath.ToSlash(path), "/") {
		if name == "." || found == nil {
			continue
		}
		found = found.names[name]
	}
	return found
}

func (d *Disk) parent(path string) *node { return d.at(filepath.Dir(path)) }

// Create makes an empty file if there is none.
func (d *Disk) Create(path string) {
	if d.at(path) == nil {
		d.parent(path).names[filepath.Base(path)] = &node{}
	}
}

// Mkdir makes a folder.
func (d *Disk) Mkdir(path string) { d.parent(path).names[filepath.Base(path)] = newFolder() }

// Write gives a file a content.
func (d *Disk) Write(path, data string) { d.at(path).data = data }

// Rename gives a file or a folder another name.
func (d *Disk) Rename(from, to string) {
	moved := d.at(from)
	delete(d.parent(from).names, filepath.Base(from))
	d.parent(to).names[filepath.Base(to)] = moved
	if d.HasAtomicRenames && d.parent(from) != d.parent(to) {
		d.renames = append(d.renames, rename{d.parent(from), d.parent(to), filepath.Base(from), filepath.Base(to), moved})
	}
}

// Remove takes a name away.
func (d *Disk) Remove(path string) { delete(d.parent(path).names, filepath.Base(path)) }

// Sync makes what a file holds safe, or the names in a folder.
func (d *Disk) Sync(path string) {
	synced := d.at(path)
	if synced == nil {
		return
	}
	d.renames = slices.DeleteFunc(d.renames, func(r rename) bool {
		if r.from != synced && r.to != synced {
			return false
		}
		delete(r.from.safeNames, r.oldName)
		r.to.safeNames[r.newName] = r.moved
		return true
	})
	synced.safe = synced.data
	synced.safeNames = maps.Clone(synced.names)
}

// Loss is what a power cut takes. The zero value takes nothing.
type Loss struct {
	Name string
	Data bool              // what files were given and not synced
	In   func(string) bool // the folders whose names are as they were last synced; nil: none
}

// After returns the disk after a power cut: for each file its content. Folders end with a slash and have none.
func (d *Disk) After(loss Loss) map[string]string {
	left := map[string]string{}
	d.root.after("", loss, left)
	return left
}

func (n *node) after(path string, loss Loss, left map[string]string) {
	switch {
	case !n.folder && loss.Data:
		left[path] = n.safe
		return
	case !n.folder:
		left[path] = n.data
		return
	}
	names := n.names
	if loss.In != nil && loss.In(path) {
		names = n.safeNames
	}
	if path != "" {
		left[path+"/"] = ""
	}
	for name, child := range names {
		child.after(filepath.Join(path, name), loss, left)
	}
}

// Materialise makes an empty folder hold what After returned.
func Materialise(dir string, left map[string]string) error {
	for _, path := range slices.Sorted(maps.Keys(left)) {
		whole := filepath.Join(dir, path)
		var err error
		if strings.HasSuffix(path, "/") {
			err = os.MkdirAll(whole, 0o700)
		} else if err = os.MkdirAll(filepath.Dir(whole), 0o700); err == nil {
			err = os.WriteFile(whole, []byte(left[path]), 0o600)
		}
		if err != nil {
			return fmt.Errorf("make the disk after a power cut: %w", err)
		}
	}
	return nil
}
