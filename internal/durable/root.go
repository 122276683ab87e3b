package durable

import (
	"fmt"
	"os"
	"path/filepath"
)

// CreateIn writes a new file below root and returns once its content is on disk. The directory entry is durable only
// after SyncDirIn. If setPermissions is nil, only the owner can access the file.
func CreateIn(root *os.Root, name string, data []byte, setPermissions func(*os.File) error) error {
	if err := injectFault(filepath.Join(root.Name(), name)); err != nil {
		return err
	}
	file, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, filePerm)
	if err != nil {
		return err
	}
	return writeAndClose(file, data, setPermissions)
}

// SyncDirIn is like SyncDir for a directory below root.
func SyncDirIn(root *os.Root, name string) error {
	path := filepath.Join(root.Name(), name)
	if FaultHook != nil {
		return FaultHook(path)
	}
	dir, err := root.Open(name)
	if err != nil {
		return err
	}
	defer dir.Close() //nolint:errcheck // It is open only for reading.
	if err := dir.Sync(); err != nil {
		return fmt.Errorf("sync directory %s: %w", path, err)
	}
	return nil
}
