package restore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/backup/archive"
)

// This file writes the files of a backup on a new machine.

// attributes holds what a backup has recorded about the paths of this node.
type attributes struct {
	dirs   map[string]archive.Directory
	labels *labeler
}

// writeFiles creates the files and the directories of a plan, each below one of the roots.
func (r *Runner) writeFiles(plan installation, roots []string, description archive.Description) error {
	saved := attributes{dirs: map[string]archive.Directory{}, labels: r.newLabeler(description)}
	defer func() { r.warnAboutLabels(saved.labels.err) }()
	for path, dir := range description.Directories {
		saved.dirs[r.locateFile(path)] = dir
	}
	for _, dir := range plan.dirs {
		root, err := r.openDirectory(findRoot(roots, dir), dir, saved)
		if err == nil {
			err = root.Close()
		}
		if err != nil {
			return fmt.Errorf("create %s: %w", dir, err)
		}
	}
	for _, file := range plan.files {
		if err := r.writeFile(findRoot(roots, file.Path), file, saved); err != nil {
			return fmt.Errorf("write %s: %w", file.Path, err)
		}
	}
	return nil
}

// writeFile writes a file completely or not at all, and replaces none. No symbolic link can lead it out of its root, which
// may be the file itself.
func (r *Runner) writeFile(rootPath string, file archive.File, saved attributes) error {
	dir, err := r.openDirectory(rootPath, filepath.Dir(file.Path), saved)
	if err != nil {
		return err
	}
	defer dir.Close() //nolint:errcheck // It is only a directory.
	name := filepath.Base(file.Path)
	partial := "." + name + ".perch-partial"
	if err := dir.Remove(partial); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	err = durable.CreateIn(dir, partial, file.Data, func(created *os.File) error {
		saved.labels.apply(file.Path, created)
		return errors.Join(created.Chown(file.UID, file.GID), created.Chmod(file.Mode))
	})
	if err != nil {
		return err
	}
	// The kubelet rotates its certificate only if this file is a link (k8s.io/client-go/util/certificate, updateSymlink).
	if file.Path == r.machine.Config.Kubelet.ClientCertificatePath() {
		target := strings.Replace(name, "-current.pem", "-restored.pem", 1)
		if err = dir.Rename(partial, target); err == nil {
			err = dir.Symlink(target, name)
		}
	} else {
		err = errors.Join(dir.Link(partial, name), dir.Remove(partial)) // Unlike a rename, a link fails if the name is taken.
	}
	return errors.Join(err, durable.SyncDirIn(dir, "."))
}

// openDirectory creates a directory and those above it, and opens it. Links are followed down to rootPath, which the node or
// the operator has chosen, and cannot lead out of it.
func (r *Runner) openDirectory(rootPath, path string, saved attributes) (*os.Root, error) {
	base := rootPath
	if !backup.IsWithin(path, rootPath) { // The root is a file in the directory.
		base = path
	}
	if err := createParents(base, saved); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(base)
	if err != nil {
		return nil, err
	}
	defer root.Close() //nolint:errcheck // It is only a directory.
	name := "."
	for element := range strings.SplitSeq(strings.TrimPrefix(path, base), "/") {
		name = filepath.Join(name, element)
		current := filepath.Join(base, name)
		if !backup.IsWithin(current, rootPath) {
			continue
		}
		if err := createDirectory(root, name, current, saved); err != nil {
			return nil, err
		}
		// Pods read their Secrets with other users, so the files rely on the mode of the volumes directory.
		if current == r.machine.Config.State.Volumes {
			if err := root.Chmod(name, 0o700); err != nil {
				return nil, err
			}
		}
	}
	return root.OpenRoot(name)
}

// createParents creates path and the directories above it, as far as they are missing.
func createParents(path string, saved attributes) error {
	if !isMissing(path) {
		return nil
	}
	if err := createParents(filepath.Dir(path), saved); err != nil {
		return err
	}
	parent, err := os.OpenRoot(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(createDirectory(parent, filepath.Base(path), path, saved), parent.Close())
}

// createDirectory gives a missing or empty directory the mode, the owner and the label that the backup has for its path. A package or an
// interrupted restore may have left an empty one, whereas one with content is in use.
func createDirectory(root *os.Root, name, path string, saved attributes) error {
	want, isSaved := saved.dirs[path]
	// The first backups of the format describe no directories, and kubeadm creates its own with this mode.
	if err := root.Mkdir(name, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	dir, err := root.OpenFile(name, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer dir.Close() //nolint:errcheck // It is only a directory.
	if _, err := dir.Readdirnames(1); !errors.Is(err, io.EOF) {
		return err
	}
	if isSaved {
		saved.labels.apply(path, dir)
		err = errors.Join(dir.Chown(want.UID, want.GID), dir.Chmod(want.FileMode()), dir.Sync())
	}
	return errors.Join(err, durable.SyncDirIn(root, filepath.Dir(name)))
}
