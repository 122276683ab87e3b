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
// they are written, pending while the originals may be damaged, and previous after a successful renewal.
type backup struct{ dir string }

func (b backup) pendingDir() string { return filepath.Join(b.dir, "pending") }

// copyName returns the name of a file's copy, such as etc_kubernetes_pki_etcd_peer.key.
func copyName(file string) string {
	return strings.ReplaceAll(strings.TrimPrefix(file, "/"), "/", "_")
}

func (b backup) create(credentials []credential) error {
	incomplete := filepath.Join(b.dir, "incomplete")
	if err := errors.Join(os.RemoveAll(incomplete), os.Mkdir(incomplete, 0o700)); err != nil {
		return err
	}
	for _, c := range credentials {
		for _, file := range c.listFiles() {
			data, err := os.ReadFile(file)
			if err != nil {
				return err
			}
			if err := durable.Create(filepath.Join(incomplete, copyName(file)), data, nil); err != nil {
				return err
			}
		}
	}
	if err := durable.SyncDir(incomplete); err != nil {
		return err
	}
	if err := os.Rename(incomplete, b.pendingDir()); err != nil {
		return err
	}
	return errors.Join(durable.SyncDir(b.dir), durable.SyncDir(filepath.Dir(b.dir)))
}

// finish flushes the new files to disk, and returns the directory that keeps the backup.
func (b backup) finish(credentials []credential) (string, error) {
	for _, c := range credentials {
		for _, path := range c.listFiles() {
			file, err := os.Open(path)
			if err != nil {
				return "", err
			}
			if err := errors.Join(file.Sync(), file.Close()); err != nil {
				return "", err
			}
		}
	}
	previous := filepath.Join(b.dir, "previous")
	if err := errors.Join(os.RemoveAll(previous), os.Rename(b.pendingDir(), previous)); err != nil {
		return "", err
	}
	return previous, durable.SyncDir(b.dir)
}

// repairInterrupted restores the credentials that an interrupted renewal has left unusable, and returns their files. It keeps
// the others, which an operator may have renewed since.
func (b backup) repairInterrupted(credentials []credential) (restored []string, err error) {
	if isMissing(b.pendingDir()) {
		return nil, nil
	}
	for _, c := range credentials {
		if _, err := c.load(); err == nil {
			continue
		}
		if err := b.restore(c); err != nil {
			return restored, err
		}
		restored = append(restored, c.listFiles()...)
	}
	_, err = b.finish(credentials)
	return restored, err
}

// restoreAll undoes a renewal. It continues after an error, and then keeps the backup pending.
func (b backup) restoreAll(credentials []credential) (err error) {
	for _, c := range credentials {
		err = errors.Join(err, b.restore(c))
	}
	if err != nil {
		return err
	}
	return durable.RemoveAll(b.pendingDir())
}

func (b backup) restore(c credential) error {
	for _, file := range c.listFiles() {
		data, err := os.ReadFile(filepath.Join(b.pendingDir(), copyName(file)))
		if err != nil {
			return err
		}
		if err := overwrite(file, data); err != nil {
			return err
		}
	}
	return nil
}

// overwrite writes a file in place, as kubeadm does. A rename would change its owner, and Pods that mount the single file
// would keep the replaced one.
func overwrite(path string, data []byte) error {
	if current, err := os.ReadFile(path); err == nil && bytes.Equal(current, data) {
		return nil
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	return errors.Join(err, file.Sync(), file.Close())
}
