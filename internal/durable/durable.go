// Package durable modifies files atomically and durably, so that a power failure leaves either the old state or the new
// one.
package durable

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/renameio/v2"
)

// FaultHook injects faults in tests. If set, it is called before each modification, which is aborted if it returns an
// error.
var FaultHook func(path string) error

func injectFault(path string) error {
	if FaultHook == nil {
		return nil
	}
	return FaultHook(path)
}

// filePerm makes manifests and state accessible only to their owner, as kubeadm does for its manifests.
const filePerm = 0o600

// WriteFile atomically replaces path with data, and returns once both the content and the directory entry are on disk.
//
// The temporary file is created in the same directory, because renaming into a bind mount fails with EXDEV even within
// one file system. Its name starts with a dot because the kubelet reads all other files.
func WriteFile(path string, data []byte) error { return WriteFileIf(path, data, nil) }

// WriteFileIf is like WriteFile, but aborts if check returns an error. The check may be nil. It runs between fsync(2)
// and the rename, because fsync can take seconds on a busy disk.
func WriteFileIf(path string, data []byte, check func() error) error {
	return replaceFile(path, data, renameio.WithStaticPermissions(filePerm), nil, check)
}

// replaceFile implements WriteFileIf. setOwner and check may be nil.
func replaceFile(path string, data []byte, permissions renameio.Option, setOwner func(*os.File), check func() error) error {
	if err := injectFault(path); err != nil {
		return err
	}
	dir := filepath.Dir(path)
	file, err := renameio.NewPendingFile(path, renameio.WithTempDir(dir), permissions)
	if err != nil {
		return err
	}
	if setOwner != nil {
		setOwner(file.File)
	}
	if _, err = file.Write(data); err == nil {
		err = errors.Join(file.Sync(), file.Close())
	}
	if err == nil && check != nil {
		err = check()
	}
	if err == nil {
		err = os.Rename(file.Name(), path)
	}
	if err != nil {
		file.Cleanup() //nolint:errcheck // The original error takes precedence.
		return err
	}
	return SyncDir(dir)
}

// WriteNewFile is like WriteFile, but fails with fs.ErrExist instead of replacing a file. A crash leaves either no file at
// the path or the complete one.
func WriteNewFile(path string, data []byte) error {
	if err := injectFault(path); err != nil {
		return err
	}
	dir := filepath.Dir(path)
	file, err := os.CreateTemp(dir, "."+filepath.Base(path))
	if err != nil {
		return err
	}
	if err = writeAndClose(file, data, nil); err == nil {
		err = os.Link(file.Name(), path) // Unlike rename(2), link(2) never replaces its target.
	}
	return errors.Join(err, os.Remove(file.Name()), SyncDir(dir))
}

// Create writes a new file and returns once its content is on disk. The directory entry is durable only after SyncDir.
// If setPermissions is not nil, it can change the mode or owner before the file is synced; otherwise only the owner can
// access the file.
func Create(path string, data []byte, setPermissions func(*os.File) error) error {
	if err := injectFault(path); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, filePerm)
	if err != nil {
		return err
	}
	return writeAndClose(file, data, setPermissions)
}

// writeAndClose fills and syncs a file. beforeSync may be nil.
func writeAndClose(file *os.File, data []byte, beforeSync func(*os.File) error) error {
	_, err := file.Write(data)
	if err == nil && beforeSync != nil {
		err = beforeSync(file)
	}
	if err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// CreateNoSync creates a file that only its owner can access, and fills it with write. Use it for data that may be lost
// in a power failure.
func CreateNoSync(path string, write func(*os.File) error) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, filePerm)
	if err != nil {
		return err
	}
	return errors.Join(write(file), file.Close())
}

// WriteJSON writes value as indented JSON using WriteFile.
func WriteJSON(path string, value any) error { return writeJSON(path, value, WriteFileIf) }

// WriteReservedJSON is like WriteJSON, but uses WriteReservedIf.
func WriteReservedJSON(path string, value any) error { return writeJSON(path, value, WriteReservedIf) }

func writeJSON(path string, value any, write func(string, []byte, func() error) error) error {
	data, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return fmt.Errorf("encode %s: %w", filepath.Base(path), err)
	}
	return write(path, append(data, '\n'), nil)
}

// WriteJSONNoSync atomically replaces path with value encoded as JSON, without syncing. Use it for data that may be
// lost in a power failure.
func WriteJSONNoSync(path string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("encode %s: %w", filepath.Base(path), err)
	}
	tempPath := path + ".new"
	if err = os.WriteFile(tempPath, data, filePerm); err == nil {
		err = os.Rename(tempPath, path)
	}
	if err != nil {
		os.Remove(tempPath) //nolint:errcheck // The file may not have been created.
	}
	return err
}

// ReadJSONOrZero returns the value in a JSON file, or the zero value if the file is missing, unreadable or corrupt.
func ReadJSONOrZero[T any](path string) T {
	var value, zero T
	data, err := os.ReadFile(path)
	if err != nil || json.Unmarshal(data, &value) != nil {
		return zero
	}
	return value
}

// Remove deletes path and returns once the deletion is on disk. It is not an error if the file does not exist.
func Remove(path string) error {
	if err := injectFault(path); err != nil {
		return err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// RemoveAll is like Remove, but also deletes a directory with its content. It is not atomic.
func RemoveAll(path string) error {
	if err := injectFault(path); err != nil {
		return err
	}
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir flushes the entries of a directory to disk. Without it, rename(2) and unlink(2) survive a process crash but
// not a machine crash. renameio leaves this step to its caller.
func SyncDir(dir string) error {
	if FaultHook != nil {
		// In-process tests cannot simulate a power failure, so the sync is skipped.
		return FaultHook(dir)
	}
	handle, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer handle.Close() //nolint:errcheck // The directory is open only for reading.
	if err := handle.Sync(); err != nil {
		return fmt.Errorf("sync directory %s: %w", dir, err)
	}
	return nil
}

// RemoveTempFiles removes the temporary files that interrupted calls to WriteFile left in dir for the given file names.
func RemoveTempFiles(dir string, names ...string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		for _, name := range names {
			if !entry.Type().IsRegular() || !IsTemporary(entry.Name(), name) || IsReserve(entry.Name()) {
				continue
			}
			if err := Remove(filepath.Join(dir, entry.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}

// IsTemporary reports whether entry is a renameio temporary file for name, which consists of a dot, the name and a
// random number. An editor's swap file such as ".etcd.yaml.swp" does not match.
func IsTemporary(entry, name string) bool {
	digits, ok := strings.CutPrefix(entry, "."+name)
	return ok && digits != "" && strings.Trim(digits, "0123456789") == ""
}
