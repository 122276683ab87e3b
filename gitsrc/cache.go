package gitsrc

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/go-git/go-billy/v5/osfs"
	"github.com/go-git/go-git/v5/plumbing"
	objcache "github.com/go-git/go-git/v5/plumbing/cache"

	"github.com/perch-gitops/perch/internal/durable"
)

// The cache is a bare repository that Git can read:
//
//	perch-cache      format marker that identifies the directory as a perch cache
//	HEAD, config     constant content
//	refs/perch/tip   commit or annotated tag selected by the last fetch
//	shallow          commits whose parents were not fetched, if any
//	objects/pack/    one pack and index per download
//
// Every file is written under a temporary name, synced and renamed, and a pack is written before the tip that depends
// on it. go-git is not used for writing because it never syncs, and because it indexes packs in a goroutine whose
// panics cannot be recovered.
const (
	markerFile = "perch-cache"
	// markerText omits the repository URL because objects are verified by their hashes, regardless of their origin.
	markerText = "perch cache 2\n"
	tipRef     = "refs/perch/tip"
	packDir    = "objects/pack"

	headText   = "ref: refs/heads/main\n"
	configText = "[core]\n\trepositoryformatversion = 0\n\tbare = true\n"

	// objectCacheBytes is the size of the in-memory cache of delta bases. It can be small because manifests are small.
	objectCacheBytes = 8 * objcache.MiByte
)

var cacheDirs = []string{".", "refs/perch", packDir}

// cache is the on-disk repository as of the last time it was loaded.
type cache struct {
	dir   string
	store *objectStore
	// lastFingerprint is the fingerprint of the files after this process last wrote to them.
	lastFingerprint string
	// shallow is the set of commits whose parents were not fetched. It is nil if the history is complete.
	shallow map[plumbing.Hash]bool
	// damageErr is the first corruption that was detected. Once it is set, the cache must be discarded.
	damageErr error
	blobsRead int
	// verified is the set of objects that checkTree has found to be complete. It becomes invalid when another process
	// writes to the cache.
	verified map[plumbing.Hash]bool
	// isUnmanaged is true for a user's own repository, into which perch does not fetch missing objects.
	isUnmanaged bool
}

// loadCache loads a cache that is known to be valid.
func loadCache(dir string) *cache {
	c := &cache{dir: dir}
	c.reload()
	return c
}

// reload discards the in-memory state and reads it from disk again.
func (c *cache) reload() {
	c.store = newObjectStore(osfs.New(c.dir, osfs.WithBoundOS()))
	c.shallow = readShallow(c.dir)
	c.lastFingerprint = computeFingerprint(c.dir)
}

// openCache opens an existing cache after verifying that it belongs to perch and is intact. It returns os.ErrNotExist
// if there is no cache, ErrDamagedCache if the cache must be cloned again, and any other error if the directory must
// not be modified.
func openCache(ctx context.Context, dir string) (*cache, error) {
	if err := checkCacheOwnership(dir); err != nil {
		return nil, err
	}
	for name, want := range map[string]string{markerFile: markerText, "HEAD": headText, "config": configText} {
		got, err := os.ReadFile(filepath.Join(dir, name))
		switch {
		case err != nil:
			return nil, wrapDamaged(err)
		case string(got) != want && name == markerFile:
			return nil, wrapDamaged(errors.New("cache was created by a different version of perch"))
		case string(got) != want:
			return nil, wrapDamaged(fmt.Errorf("%s has unexpected content", name))
		}
	}
	if err := removeStaleFiles(dir); err != nil {
		return nil, err
	}
	if err := checkPackTrailers(dir); err != nil {
		return nil, wrapDamaged(err)
	}
	c := loadCache(dir)
	tip, err := c.readTip()
	if err != nil {
		return nil, err
	}
	return c, c.checkTree(ctx, tip)
}

// createCache creates an empty cache. The marker is written first so that a partially created cache can be recognized
// and removed.
func createCache(dir string) (*cache, error) {
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return nil, err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	for _, f := range [][2]string{{markerFile, markerText}, {"HEAD", headText}, {"config", configText}} {
		if err := durable.WriteFile(filepath.Join(dir, f[0]), []byte(f[1])); err != nil {
			return nil, err
		}
	}
	for _, sub := range cacheDirs {
		if err := os.MkdirAll(filepath.Join(dir, sub), 0o700); err != nil {
			return nil, err
		}
	}
	return loadCache(dir), nil
}

// readTip returns the commit or annotated tag selected by the last fetch.
func (c *cache) readTip() (plumbing.Hash, error) {
	text, err := os.ReadFile(filepath.Join(c.dir, tipRef))
	if err != nil {
		return plumbing.ZeroHash, c.markDamaged(err)
	}
	hex, hasNewline := strings.CutSuffix(string(text), "\n")
	if !hasNewline || !plumbing.IsHash(hex) {
		return plumbing.ZeroHash, c.markDamaged(fmt.Errorf("%s does not contain a valid hash", tipRef))
	}
	return plumbing.NewHash(hex), nil
}

func (c *cache) writeTip(h plumbing.Hash) error {
	if err := durable.WriteFile(filepath.Join(c.dir, tipRef), []byte(h.String()+"\n")); err != nil {
		return fmt.Errorf("write tip ref in %s: %w", c.dir, err)
	}
	c.lastFingerprint = computeFingerprint(c.dir)
	return nil
}

// countPacks returns the number of packs in the cache.
func (c *cache) countPacks() int {
	names, _ := fs.Glob(os.DirFS(c.dir), packDir+"/*.pack")
	return len(names)
}

// sizeBytes returns the total size of the packs and their indexes.
func (c *cache) sizeBytes() (n int64) {
	entries, _ := os.ReadDir(filepath.Join(c.dir, packDir))
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			n += info.Size()
		}
	}
	return n
}

// hasChanged reports whether another process has modified the files or corruption has been detected. It costs one stat
// call per file, regardless of the size of the repository.
func (c *cache) hasChanged() bool {
	return c.damageErr != nil || computeFingerprint(c.dir) != c.lastFingerprint
}

// computeFingerprint summarizes the name, mode, size and modification time of every file in the cache.
func computeFingerprint(dir string) string {
	var b strings.Builder
	for _, sub := range cacheDirs {
		entries, err := os.ReadDir(filepath.Join(dir, sub))
		fmt.Fprintln(&b, sub, err != nil)
		for _, e := range entries {
			info, err := e.Info()
			if err != nil || info.IsDir() {
				continue
			}
			fmt.Fprintln(&b, e.Name(), info.Mode(), info.Size(), info.ModTime().UnixNano())
		}
	}
	return b.String()
}
