package renewal

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/perch-gitops/perch/internal/durable"
)

// backup holds copies of the files that a renewal overwrites. The copies move through three subdirectories: incomplete while
// they are written, pending while the originals may be damaged, and previous once their originals have been renewed.
type backup struct{ dir string }

func (b backup) incompleteDir() string { return filepath.Join(b.dir, "incomplete") }
func (b backup) pendingDir() string    { return filepath.Join(b.dir, "pending") }
func (b backup) previousDir() string   { return filepath.Join(b.dir, "previous") }

// listCopies returns the paths of a credential's copies in dir, with names such as etc_kubernetes_pki_etcd_peer.key.
func listCopies(dir string, c credential) (paths []string) {
	for _, file := range c.listFiles() {
		paths = append(paths, filepath.Join(dir, strings.ReplaceAll(strings.TrimPrefix(file, "/"), "/", "_")))
	}
	return paths
}

func (b backup) create(targets []*target) error {
	if err := errors.Join(os.RemoveAll(b.incompleteDir()), os.Mkdir(b.incompleteDir(), 0o700)); err != nil {
		return err
	}
	for _, t := range targets {
		for i, path := range listCopies(b.incompleteDir(), t.credential) {
			if err := durable.Create(path, t.before.contents[i], nil); err != nil {
				return err
			}
		}
	}
	if err := durable.SyncDir(b.incompleteDir()); err != nil {
		return err
	}
	if err := os.Rename(b.incompleteDir(), b.pendingDir()); err != nil {
		return err
	}
	return errors.Join(durable.SyncDir(b.dir), durable.SyncDir(filepath.Dir(b.dir)))
}

// finish flushes the credentials to disk, and keeps the pending copies of those that have changed. The others retain their
// copies from an earlier renewal. It can be repeated after an interruption.
func (b backup) finish(credentials []credential) error {
	for _, c := range credentials {
		copies := listCopies(b.pendingDir(), c)
		for i, file := range c.listFiles() {
			if err := flushOriginal(file, copies[i]); err != nil {
				return err
			}
		}
		// The file may be removed at any time, and no later run is certain to notice that.
		if c.name == superAdminKubeconfig {
			if err := durable.Remove(copies[0]); err != nil {
				return err
			}
		}
	}
	copies, err := os.ReadDir(b.pendingDir())
	if err != nil {
		return err
	}
	for _, entry := range copies {
		if err := os.MkdirAll(b.previousDir(), 0o700); err != nil {
			return err
		}
		if err := os.Rename(filepath.Join(b.pendingDir(), entry.Name()), filepath.Join(b.previousDir(), entry.Name())); err != nil {
			return err
		}
	}
	if len(copies) > 0 {
		if err := durable.SyncDir(b.previousDir()); err != nil {
			return err
		}
	}
	return durable.Remove(b.pendingDir())
}

// flushOriginal flushes a file to disk, and then removes its copy if they are equal.
func flushOriginal(original, copyPath string) error {
	if isMissing(original) || isMissing(copyPath) {
		return nil
	}
	file, err := os.Open(original)
	if err != nil {
		return err
	}
	if err := errors.Join(file.Sync(), file.Close()); err != nil {
		return err
	}
	current, currentErr := os.ReadFile(original)
	copied, copyErr := os.ReadFile(copyPath)
	if err := errors.Join(currentErr, copyErr); err != nil || !bytes.Equal(current, copied) {
		return err
	}
	return os.Remove(copyPath)
}

// prune deletes the copies of the credentials that have been removed from the node, because a copy remains valid until it
// expires.
func (b backup) prune(credentials []credential) error {
	if err := os.RemoveAll(b.incompleteDir()); err != nil {
		return err
	}
	for _, c := range credentials {
		if !isMissing(c.file) {
			continue
		}
		for _, path := range append(listCopies(b.pendingDir(), c), listCopies(b.previousDir(), c)...) {
			if isMissing(path) {
				continue
			}
			if err := durable.Remove(path); err != nil {
				return err
			}
		}
	}
	return nil
}
