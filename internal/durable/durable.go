// Package durable changes files so that a power cut leaves the old state or the new one, never something between.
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

// Fault is for tests. If it is set, it is called before each change, and may prevent it.
var Fault func(path string) error

func fault(path string) error {
	if Fault == nil {
		return nil
	}
	return Fault(path)
}

// filePerm keeps manifests and state readable by their owner alone, as kubeadm keeps its manifests.
const filePerm = 0o600

// WriteFile replaces path with data by one rename(2) and returns once both the content and the name are on the disk.
//
// The temporary file lies in the same folder, since a rename into a bind mount fails with EXDEV even within one file
// system, and its name starts with a dot, since the kubelet reads every other name.
func WriteFile(path string, data []byte) error { return WriteFileIf(path, data, nil) }

// WriteFileIf is WriteFile unless check, which may be nil, returns an error. It is asked between fsync(2) and the rename: a busy disk takes seconds for the former.
func WriteFileIf(path string, data []byte, check func() error) error {
	if err := fault(path); err != nil {
		return err
	}
	dir := filepath.Dir(path)
	file, err := renameio.NewPendingFile(path, renameio.WithTempDir(dir), renameio.WithStaticPermissions(filePerm))
	if err != nil {
		return err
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
		file.Cleanup() //nolint:errcheck // the first error is the one to report
		return err
	}
	return SyncDir(dir)
}

// Create writes a file that is not there yet, and returns once its content is on the disk. Its name is once the folder is, see SyncDir. Allow may give the
// file another mode or owner before that; nil: it is its owner's alone.
func Create(path string, data []byte, allow func(*os.File) error) error {
	if err := fault(path); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, filePerm)
	if err != nil {
		return err
	}
	if _, err = file.Write(data); err == nil && allow != nil {
		err = allow(file)
	}
	if err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// WriteJSON is WriteFile of a value, as people can read it, too.
func WriteJSON(path string, value any) error {
	data, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return fmt.Errorf("encode %s: %w", filepath.Base(path), err)
	}
	return WriteFile(path, append(data, '\n'))
}

// WriteAdvisory replaces path with a value as JSON by one rename(2), without waiting for the disk: it is for data that a power cut may
// lose.
func WriteAdvisory(path string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("encode %s: %w", filepath.Base(path), err)
	}
	temporary := path + ".new"
	if err = os.WriteFile(temporary, data, filePerm); err == nil {
		err = os.Rename(temporary, path)
	}
	if err != nil {
		os.Remove(temporary) //nolint:errcheck // it may never have been there
	}
	return err
}

// Remove deletes path and returns once its absence is on the disk. A file that is gone already is no error.
func Remove(path string) error {
	if err := fault(path); err != nil {
		return err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir puts the names in a folder on the disk. rename(2) and unlink(2) alone survive a crash of the process, not of
// the machine, and renameio leaves this step to its caller.
func SyncDir(dir string) error {
	if Fault != nil { // no test that listens within the process cuts the power
		return Fault(dir)
	}
	handle, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer handle.Close() //nolint:errcheck // opened for reading: nothing is lost
	if err := handle.Sync(); err != nil {
		return fmt.Errorf("sync folder %s: %w", dir, err)
	}
	return nil
}

// Sweep removes the temporary files that a killed WriteFile of one of names left in dir.
func Sweep(dir string, names ...string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		for _, name := range names {
			if !entry.Type().IsRegular() || !IsTemporary(entry.Name(), name) {
				continue
			}
			if err := Remove(filepath.Join(dir, entry.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}

// IsTemporary reports whether entry is renameio's name for a file that was to become name: ".etcd.yaml" and a random
// number. An editor's ".etcd.yaml.swp" is not.
func IsTemporary(entry, name string) bool {
	digits, is := strings.CutPrefix(entry, "."+name)
	return is && digits != "" && strings.Trim(digits, "0123456789") == ""
}
