package gitsrc

import (
	"bufio"
	"compress/zlib"
	"context"
	"crypto/sha1"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"
)

// collectMissingObjects collects the objects that are reachable from want but not from haves: the commits that are not
// in the history of haves, and their trees and blobs, except for those of adjacent commits in that history. The options
// can restrict the result further.
//
// go-git's revlist package does the same, but it stops silently at the first unusual tree entry, does not accept a
// context, and reads every tree in the history on each update.
func collectMissingObjects(
	ctx context.Context,
	from storer.EncodedObjectStorer,
	want plumbing.Hash,
	haves []plumbing.Hash,
	opts fetchOptions,
) (*objectWalker, error) {
	known := objectWalker{ctx: ctx, store: from, seen: map[plumbing.Hash]bool{}, shallow: opts.shallow}
	for _, h := range haves {
		// The commit may no longer exist upstream after a force push.
		if from.HasEncodedObject(h) == nil {
			if _, err := known.addCommits(h, nil, 0); err != nil {
				return nil, err
			}
		}
	}
	missing := &objectWalker{ctx: ctx, store: from, seen: map[plumbing.Hash]bool{}, shallow: opts.shallow}
	tip, err := missing.addTip(want, known.seen)
	if err != nil {
		return nil, err
	}
	commits, err := missing.addCommits(tip, known.seen, opts.depth)
	if err != nil || opts.commitsOnly {
		return missing, err
	}
	for _, c := range commits {
		for _, parent := range c.ParentHashes {
			if !known.seen[parent] {
				continue
			}
			parentCommit, err := object.GetCommit(from, parent)
			if err != nil {
				return nil, err
			}
			if err := known.addTree(parentCommit.TreeHash, nil); err != nil {
				return nil, err
			}
		}
	}
	for _, c := range commits {
		if err := missing.addTree(c.TreeHash, known.seen); err != nil {
			return nil, err
		}
	}
	return missing, nil
}

// objectWalker collects objects without duplicates.
type objectWalker struct {
	ctx   context.Context
	store storer.EncodedObjectStorer
	seen  map[plumbing.Hash]bool
	// shallow lists the commits whose parents are not visited.
	shallow []plumbing.Hash
	hashes  []plumbing.Hash
}

// add adds h unless it has already been added or is excluded, and reports whether it did.
func (w *objectWalker) add(h plumbing.Hash, exclude map[plumbing.Hash]bool) bool {
	if w.seen[h] || exclude[h] {
		return false
	}
	w.seen[h] = true
	w.hashes = append(w.hashes, h)
	return true
}

// addTip returns the commit that h resolves to, and adds h itself if it is not a commit. It returns the zero hash if h
// does not resolve to a commit, which the receiver of the pack detects.
func (w *objectWalker) addTip(h plumbing.Hash, exclude map[plumbing.Hash]bool) (plumbing.Hash, error) {
	o, err := w.store.EncodedObject(plumbing.AnyObject, h)
	if err != nil || o.Type() == plumbing.CommitObject {
		return h, err
	}
	w.add(h, exclude)
	if tag, err := object.GetTag(w.store, h); err == nil && tag.TargetType == plumbing.CommitObject {
		return tag.Target, nil
	}
	return plumbing.ZeroHash, nil
}

// addCommits adds and returns up to depth generations of the history of from, in breadth-first order. A depth of 0
// means no limit. The history of the zero hash is empty.
func (w *objectWalker) addCommits(from plumbing.Hash, exclude map[plumbing.Hash]bool, depth int) (found []*object.Commit, err error) {
	if from.IsZero() {
		return nil, nil
	}
	generation := []plumbing.Hash{from}
	for n := 0; len(generation) > 0 && (depth == 0 || n < depth); n++ {
		var nextGeneration []plumbing.Hash
		for _, h := range generation {
			if err := w.ctx.Err(); err != nil {
				return nil, err
			}
			if !w.add(h, exclude) {
				continue
			}
			c, err := object.GetCommit(w.store, h)
			if err != nil {
				return nil, fmt.Errorf("read commit %s: %w", h, err)
			}
			found = append(found, c)
			if !slices.Contains(w.shallow, h) {
				nextGeneration = append(nextGeneration, c.ParentHashes...)
			}
		}
		generation = nextGeneration
	}
	return found, nil
}

// addTree adds a tree and everything below it.
func (w *objectWalker) addTree(root plumbing.Hash, exclude map[plumbing.Hash]bool) error {
	if !w.add(root, exclude) {
		return nil
	}
	readTree := func(h plumbing.Hash) ([]byte, error) { return readObjectContent(w.store, plumbing.TreeObject, h) }
	return walkTree(w.ctx, root, readTree, func(e treeEntry) (bool, error) {
		isTreeOrBlob := e.mode.isDir() || e.mode.isBlob()
		return isTreeOrBlob && w.add(e.hash, exclude), nil
	})
}

func readObjectContent(from storer.EncodedObjectStorer, t plumbing.ObjectType, h plumbing.Hash) (data []byte, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("read %s %s: %w", t, h, err)
		}
	}()
	o, err := from.EncodedObject(t, h)
	if err != nil {
		return nil, err
	}
	r, err := o.Reader()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

// packSource is a local repository or the cache.
type packSource interface {
	storer.EncodedObjectStorer
	storer.DeltaObjectStorer
}

// writePack writes the collected objects as a version 2 pack (gitformat-pack). It holds only one object in memory at a
// time.
func writePack(ctx context.Context, from packSource, objects *objectWalker, out io.Writer) error {
	sum := sha1.New()
	// The output is a pipe and most writes are only a few bytes long, so they are buffered.
	w := bufio.NewWriterSize(io.MultiWriter(out, sum), 64<<10)
	header := binary.BigEndian.AppendUint32([]byte("PACK\x00\x00\x00\x02"), uint32(len(objects.hashes))) //nolint:gosec // The pack format stores the count in 32 bits.
	if _, err := w.Write(header); err != nil {
		return err
	}
	// All objects share one zlib writer because it allocates almost a megabyte.
	z, err := zlib.NewWriterLevel(w, zlib.BestSpeed)
	if err != nil {
		return err
	}
	// Reuse the map to track the objects that have been written.
	written := objects.seen
	clear(written)
	for _, h := range objects.hashes {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := writePackObject(from, h, written, w, z); err != nil {
			return err
		}
		written[h] = true
	}
	if err := w.Flush(); err != nil {
		return err
	}
	_, err = out.Write(sum.Sum(nil))
	return err
}

// writePackObject writes one object. An object that is stored as a delta is written as a delta only if its base has
// already been written, because two source packs may each contain the base of a delta in the other.
func writePackObject(from packSource, h plumbing.Hash, written map[plumbing.Hash]bool, w io.Writer, z *zlib.Writer) error {
	o, err := from.DeltaObject(plumbing.AnyObject, h)
	var base plumbing.Hash
	if delta, ok := o.(plumbing.DeltaObject); ok && err == nil {
		base = delta.BaseHash()
	}
	isBaseMissing := !base.IsZero() && !written[base]
	if err != nil || isBaseMissing {
		base = plumbing.ZeroHash
		// Unlike DeltaObject, EncodedObject also searches alternate object directories.
		o, err = from.EncodedObject(plumbing.AnyObject, h)
	}
	if err != nil {
		return fmt.Errorf("read object %s: %w", h, err)
	}
	// The header holds the type in bits 4 to 6 of the first byte. The size is little-endian, with 4 bits in the first
	// byte and 7 bits in each following byte.
	size := uint64(o.Size()) //nolint:gosec // A size is not negative.
	kind := o.Type()
	if !base.IsZero() {
		kind = plumbing.REFDeltaObject
	}
	first := byte(kind)<<4 | byte(size&0x0f)
	header := []byte{first}
	if size >>= 4; size > 0 {
		header = binary.AppendUvarint([]byte{first | 0x80}, size)
	}
	if !base.IsZero() {
		header = append(header, base[:]...)
	}
	if _, err := w.Write(header); err != nil {
		return err
	}
	r, err := o.Reader()
	if err != nil {
		return err
	}
	defer r.Close()
	z.Reset(w)
	if _, err := io.Copy(z, r); err != nil {
		return err
	}
	return z.Close()
}
