package gitsrc

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/idxfile"

	"github.com/perch-gitops/perch/internal/durable"
)

const (
	// maxRecloneBytes is the size of the largest pack up to which a cache with too many packs is cloned again. That also
	// drops rejected commits, but in a large and busy repository it would cost more than all other fetches together.
	maxRecloneBytes = 4 << 20
	// keptPacks is the number of the largest packs that a compaction leaves alone.
	keptPacks = 10
)

// compactIfLarge merges the small packs of a large cache into one, and reports whether it did.
func (s *Source) compactIfLarge(ctx context.Context) bool {
	packs := s.cache.listPacks()
	if len(packs) <= keptPacks || packs[0].Size() <= maxRecloneBytes || s.cache.countPacks() < s.recloneRetryPacks {
		return false
	}
	return s.runStep(ctx, "compact", func(ctx context.Context) error { return s.cache.mergePacks(ctx, packs[keptPacks:], s.cfg.Limits) }) == nil
}

// listPacks returns the pack files, largest first.
func (c *cache) listPacks() (packs []fs.FileInfo) {
	entries, _ := os.ReadDir(filepath.Join(c.dir, packDir))
	for _, e := range entries {
		if info, err := e.Info(); err == nil && strings.HasSuffix(e.Name(), ".pack") {
			packs = append(packs, info)
		}
	}
	slices.SortStableFunc(packs, func(a, b fs.FileInfo) int { return cmp.Compare(b.Size(), a.Size()) })
	return packs
}

// mergePacks replaces packs with one that has all their objects. It is durable before any of them is removed.
func (c *cache) mergePacks(ctx context.Context, packs []fs.FileInfo, limits Limits) error {
	objects := &objectWalker{seen: map[plumbing.Hash]bool{}}
	var bases []string
	for _, info := range packs {
		base := filepath.Join(c.dir, packDir, strings.TrimSuffix(info.Name(), ".pack"))
		if err := c.addPackedObjects(objects, base+".idx", limits); err != nil {
			return err
		}
		bases = append(bases, base)
	}
	merged, err := c.addPack(ctx, limits.packLimits(), func(w io.Writer) error { return writePack(ctx, c.store, objects, w) })
	if err != nil {
		return err
	}
	defer c.reload()
	for _, base := range bases {
		if strings.HasSuffix(base, merged.Hash.String()) { // An earlier attempt has left the same pack.
			continue
		}
		// The pack goes first, because a pack without an index counts as damage.
		if err := durable.Remove(base + ".pack"); err != nil {
			return err
		}
		if err := os.Remove(base + ".idx"); err != nil {
			return err
		}
	}
	return nil
}

// addPackedObjects adds the objects of a pack in their stored order, in which the base of a delta comes first. It fails for an
// object that is too large to be held in memory, which copying may require.
func (c *cache) addPackedObjects(objects *objectWalker, indexFile string, limits Limits) error {
	f, err := os.Open(indexFile) //nolint:gosec // The file is in the cache.
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // The file is only read.
	index := idxfile.NewMemoryIndex()
	if err := idxfile.NewDecoder(f).Decode(index); err != nil {
		return err
	}
	entries, err := index.EntriesByOffset()
	if err != nil {
		return err
	}
	for {
		entry, err := entries.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		if size, err := c.objectSize(entry.Hash); err != nil || size > limits.ObjectBytes {
			return cmp.Or(err, errors.New("an object is too large"))
		}
		objects.add(entry.Hash, nil)
	}
}
