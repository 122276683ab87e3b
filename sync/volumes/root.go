package volumes

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/perch-gitops/perch/internal/durable"
)

// rootMode denies other users access to the volumes directory. It is the only protection for the files below it, which
// have the modes that their Pods request: 0644 by default, even for a Secret.
const rootMode = 0o700

// temporaryPrefix is the name prefix of files and directories that are being written or removed.
const temporaryPrefix = ".new-"

// Protect restores the mode of the volumes directory and reports whether other users had access. It returns an error if
// the directory is owned by another user, because the agent lacks the privilege to change that. It does nothing if the
// directory does not exist.
func (d *Dir) Protect() (wasExposed bool, err error) {
	wasExposed, err = d.restoreMode()
	if err == nil {
		err = d.checkOwner()
	}
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return wasExposed, err
}

func (d *Dir) restoreMode() (wasExposed bool, err error) {
	info, err := os.Stat(d.path)
	if err != nil {
		return false, err
	}
	if !info.IsDir() {
		return false, fmt.Errorf("%s is not a directory; move or remove it", d.path)
	}
	mode := info.Mode().Perm()
	if mode == rootMode {
		return false, nil
	}
	// The group bits are also the mask of an access control list (acl(5)), so this revokes the entries of such a list,
	// too.
	if err := os.Chmod(d.path, rootMode); err != nil { //nolint:gosec // A directory needs its execute bit.
		return false, fmt.Errorf("change the mode of the volumes directory from %04o to %04o: %w", mode, rootMode, err)
	}
	return mode&^rootMode != 0, nil
}

func (d *Dir) checkOwner() error {
	info, err := os.Stat(d.path)
	if err != nil {
		return err
	}
	if owner := ownerOf(info); owner != 0 && owner != os.Geteuid() {
		return fmt.Errorf("refusing to write Secrets to %s: it is owned by user %d, who can read all files in it; run `chown root %[1]s`", d.path, owner)
	}
	return nil
}

func ownerOf(info fs.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Uid) }

// openForWriting opens the volumes directory, after creating it or restoring its mode. All writes must go through it.
func (d *Dir) openForWriting() (*os.Root, error) {
	_, err := d.restoreMode()
	if errors.Is(err, fs.ErrNotExist) {
		err = d.createRoot()
	}
	if err != nil {
		return nil, err
	}
	d.Label()
	root, err := os.OpenRoot(d.path)
	if err != nil {
		return nil, err
	}
	if !d.swept {
		if err := removeTemporaryFiles(root); err != nil {
			return nil, errors.Join(err, root.Close())
		}
		d.swept = true
	}
	return root, nil
}

// createRoot durably creates the directory and its missing parents. For a rehearsal, these may include the real volumes
// directory.
func (d *Dir) createRoot() error {
	parent := filepath.Dir(d.path)
	modified := []string{parent, filepath.Dir(parent)}
	for dir := filepath.Dir(parent); isMissing(dir); dir = filepath.Dir(dir) {
		modified = append(modified, filepath.Dir(dir))
	}
	if err := os.MkdirAll(d.path, rootMode); err != nil {
		return err
	}
	var errs []error
	for _, dir := range modified {
		errs = append(errs, durable.SyncDir(dir))
	}
	return errors.Join(errs...)
}

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// removeTemporaryFiles removes the files and directories that a killed process was writing or removing.
func removeTemporaryFiles(root *os.Root) error {
	entries, err := fs.ReadDir(root.FS(), ".")
	for _, entry := range entries {
		if name := entry.Name(); strings.HasPrefix(name, temporaryPrefix) {
			err = errors.Join(err, root.RemoveAll(name))
		}
	}
	return err
}
