package gitsrc

import (
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/durable"
)

// topLevelEntries lists the names that may appear in the root directory of a cache.
var topLevelEntries = []string{markerFile, "HEAD", "config", "objects", "refs", shallowFile}

// checkCacheOwnership verifies that dir is a perch cache, possibly a damaged one, and may therefore be removed. It
// returns os.ErrNotExist if there is nothing to remove, ErrDamagedCache if dir is a file, and any other error if the
// directory does not belong to perch.
func checkCacheOwnership(dir string) error {
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return wrapDamaged(fmt.Errorf("%s is not a directory or a symbolic link to a directory", dir))
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	if len(entries) == 0 {
		return fs.ErrNotExist
	}
	if info, err := os.Lstat(filepath.Join(dir, markerFile)); err == nil && info.Mode().IsRegular() {
		return nil
	}
	if hasOnlyTempMarker(entries) {
		return nil
	}
	// The marker is missing. Only a perch cache contains refs/perch and no entries other than topLevelEntries.
	for _, e := range entries {
		if !slices.Contains(topLevelEntries, e.Name()) && !isTemporaryName(e.Name()) {
			return newNotACacheError(dir, e.Name())
		}
	}
	if _, err := os.Lstat(filepath.Join(dir, "refs/perch")); err != nil {
		return newNotACacheError(dir, entries[0].Name())
	}
	return nil
}

// hasOnlyTempMarker reports whether a directory contains only the temporary file of the marker, which is the case if a
// clone was killed while writing it.
func hasOnlyTempMarker(entries []fs.DirEntry) bool {
	return !slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return !durable.IsTemporary(e.Name(), markerFile) || !e.Type().IsRegular()
	})
}

func newNotACacheError(dir, name string) error {
	return fmt.Errorf("cache directory %s is not a perch cache because it contains %q; nothing was removed: "+
		"empty it or use a different directory", dir, name)
}

// discardCache removes dir only if it is a perch cache. If dir is a file, it is renamed instead because it may hold
// user data.
func discardCache(dir string) error {
	switch checkErr := checkCacheOwnership(dir); {
	case errors.Is(checkErr, fs.ErrNotExist):
		// The directory is empty or does not exist.
		err := os.Remove(dir)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	case errors.Is(checkErr, ErrDamagedCache):
		backupPath := dir + ".not-a-cache"
		if _, err := os.Lstat(backupPath); err == nil {
			return fmt.Errorf("%w; cannot rename it because %s already exists: remove one of them", checkErr, backupPath)
		}
		return os.Rename(dir, backupPath)
	case checkErr != nil:
		return checkErr
	}
	if err := removeCacheFiles(dir); err != nil {
		return fmt.Errorf("remove damaged cache: %w", err)
	}
	return nil
}

// removeCacheFiles removes a cache. The marker is removed last so that the directory is still recognized as a perch
// cache after a crash.
func removeCacheFiles(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.Name() == markerFile {
			continue
		}
		if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return os.RemoveAll(dir)
}

// removeStaleFiles removes the remains of interrupted writes so that they do not accumulate: temporary files, lock
// files of any program that used the repository, and indexes without a pack.
func removeStaleFiles(dir string) error {
	for _, sub := range cacheDirs {
		entries, err := os.ReadDir(filepath.Join(dir, sub))
		if err != nil {
			return wrapDamaged(err)
		}
		for _, e := range entries {
			path := filepath.Join(dir, sub, e.Name())
			isStale := !e.IsDir() && (isTemporaryName(e.Name()) || isOrphanedIndex(path))
			if !isStale {
				continue
			}
			if err := os.Remove(path); err != nil {
				return fmt.Errorf("remove stale file: %w", err)
			}
		}
	}
	return nil
}

func isTemporaryName(name string) bool {
	return strings.HasPrefix(name, ".") || strings.HasPrefix(name, "tmp_") || strings.HasSuffix(name, ".lock")
}

func isOrphanedIndex(path string) bool {
	base, isIndex := strings.CutSuffix(path, ".idx")
	_, err := os.Lstat(base + ".pack")
	return isIndex && errors.Is(err, fs.ErrNotExist)
}

// checkPackTrailers detects truncated packs without reading them in full. A pack ends with the checksum that appears in
// its file name.
func checkPackTrailers(dir string) error {
	// Glob fails only if the pattern is malformed.
	packs, _ := fs.Glob(os.DirFS(dir), packDir+"/pack-*.pack")
	for _, pack := range packs {
		trailer, err := readLastBytes(filepath.Join(dir, pack), sha1.Size)
		if err != nil {
			return err
		}
		if name := filepath.Base(pack); name != "pack-"+hex.EncodeToString(trailer)+".pack" {
			return fmt.Errorf("%s is truncated", name)
		}
	}
	return nil
}

func readLastBytes(path string, n int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if _, err := f.Seek(-n, io.SeekEnd); err != nil {
		return nil, fmt.Errorf("%s is truncated: %w", filepath.Base(path), err)
	}
	return io.ReadAll(f)
}
