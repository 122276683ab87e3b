package durable

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/google/renameio/v2"
)

// ReplaceIn atomically writes a file below root that people also edit, such as a file of a Git checkout. An existing file
// keeps its mode and, if the process may set it, its owner. A new file gets mode 0644 less the umask. If name is a symbolic
// link, its target is replaced, which must exist below root.
func ReplaceIn(root *os.Root, name string, data []byte) error {
	if err := replaceIn(root, name, data); err != nil {
		return fmt.Errorf("replace %s: %w", name, err)
	}
	return nil
}

func replaceIn(root *os.Root, name string, data []byte) error {
	path := filepath.Join(root.Name(), name)
	existing, err := root.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := root.Lstat(name); err == nil {
			return errors.New("the target of the symbolic link does not exist")
		}
		return replaceFile(path, data, renameio.WithPermissions(0o644), nil, nil)
	}
	if err != nil {
		return err
	}
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return err
	}
	keepOwner := func(file *os.File) {
		if stat, ok := existing.Sys().(*syscall.Stat_t); ok {
			file.Chown(int(stat.Uid), int(stat.Gid)) //nolint:errcheck // Only root may give a file away.
		}
	}
	return replaceFile(path, data, renameio.WithStaticPermissions(existing.Mode()), keepOwner, nil)
}
