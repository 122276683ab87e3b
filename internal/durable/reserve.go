package durable

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// This file reserves the blocks and the inodes of later writes. A reserved file becomes the temporary file of such a
// write. Merely deleting it would leave its space to the process that has filled the disk.

const (
	// reserveMark precedes the last digit of a reserved file's name. That name thus looks like one of a temporary file,
	// so a release without reserves removes it too, but renameio's random numbers have no leading zeros.
	reserveMark = "000000000"
	// maxReserves is the number of writes that can be reserved for one path.
	maxReserves = 10
)

func reservePath(path string, index int) string {
	return filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+reserveMark+strconv.Itoa(index))
}

// IsReserve reports whether a directory entry is a file that Reserve has created.
func IsReserve(entry string) bool {
	rest := strings.TrimRight(entry, "0123456789")
	return strings.HasPrefix(rest, ".") && strings.HasSuffix(entry[len(rest):max(len(rest), len(entry)-1)], reserveMark)
}

// Reserve ensures that count calls of WriteReservedIf can each write up to size bytes to path, even if the disk fills
// up. It syncs nothing, so call it again after a power failure.
func Reserve(path string, count int, size int64) error {
	for i := range min(count, maxReserves) {
		name := reservePath(path, i)
		if info, err := os.Lstat(name); err == nil && info.Size() >= size {
			continue
		}
		file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|syscall.O_NOFOLLOW, filePerm)
		if err == nil {
			err = errors.Join(allocate(file, size), file.Close())
		}
		if err != nil {
			return fmt.Errorf("reserve space for %s: %w", path, err)
		}
	}
	return nil
}

// writeZeros allocates the blocks of a file in the only way that every file system has.
func writeZeros(file *os.File, size int64) error {
	_, err := file.Write(make([]byte, size))
	return err
}

// WriteReservedIf is like WriteFileIf, but uses up a reserved file if the disk is full.
func WriteReservedIf(path string, data []byte, check func() error) error {
	err := WriteFileIf(path, data, check)
	for i := 0; i < maxReserves && isDiskFull(err); i++ {
		name := reservePath(path, i)
		if _, statErr := os.Lstat(name); statErr != nil {
			continue
		}
		// A copy-on-write file system may need new blocks even for that, and then gets those of the reserved file.
		if err = replaceThrough(name, path, data, check); isDiskFull(err) && os.Remove(name) == nil {
			err = WriteFileIf(path, data, check)
		}
	}
	return err
}

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// replaceThrough is like WriteFileIf with an existing temporary file, whose blocks it keeps until it has filled them.
func replaceThrough(tempPath, path string, data []byte, check func() error) error {
	if err := injectFault(path); err != nil {
		return err
	}
	file, err := os.OpenFile(tempPath, os.O_WRONLY|syscall.O_NOFOLLOW, filePerm)
	if err != nil {
		return err
	}
	err = writeAndClose(file, data, func(file *os.File) error { return file.Truncate(int64(len(data))) })
	if err == nil && check != nil {
		err = check()
	}
	if err == nil {
		err = os.Rename(tempPath, path)
	}
	if err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// RemoveReserves removes all reserved files from a directory. A power failure may bring them back.
func RemoveReserves(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if !IsReserve(entry.Name()) {
			continue
		}
		if removeErr := os.Remove(filepath.Join(dir, entry.Name())); !errors.Is(removeErr, fs.ErrNotExist) {
			err = errors.Join(err, removeErr)
		}
	}
	return err
}
