package gitsrc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"
)

const (
	// maxNegotiationCommits is the number of recent commits from which the haves are chosen. The server has the newest
	// one unless there was a force push or it is an outdated mirror.
	maxNegotiationCommits = 64

	// maxCheckedTreeBytes is the size above which a tree object is not checked, because such a directory exceeds every
	// limit anyway.
	maxCheckedTreeBytes = 64 << 20
)

// readObject returns the content of an object after verifying its hash. The data may be malicious or corrupted by a
// power failure, so errors and panics in go-git are reported as cache damage.
func (c *cache) readObject(t plumbing.ObjectType, h plumbing.Hash) (data []byte, err error) {
	defer c.recoverAsDamage(h, &err)
	if t == plumbing.BlobObject {
		c.blobsRead++
	}
	if data, err = readObjectContent(c.store, t, h); err != nil {
		return nil, c.markDamaged(err)
	}
	if plumbing.ComputeHash(t, data) != h {
		return nil, c.markDamaged(fmt.Errorf("read %s %s: hash mismatch", t, h))
	}
	return data, nil
}

// objectSize returns the size of an object in bytes without reading its content.
func (c *cache) objectSize(h plumbing.Hash) (n int64, err error) {
	defer c.recoverAsDamage(h, &err)
	n, err = c.store.EncodedObjectSize(h)
	if c.isUnmanaged && errors.Is(err, plumbing.ErrObjectNotFound) {
		// EncodedObjectSize does not search alternate object directories, but EncodedObject does.
		var o plumbing.EncodedObject
		if o, err = c.store.EncodedObject(plumbing.AnyObject, h); err == nil {
			return o.Size(), nil
		}
	}
	if err != nil {
		return 0, c.markDamaged(fmt.Errorf("get size of object %s: %w", h, err))
	}
	return n, nil
}

// hasTip reports whether a commit or tag is present along with its tree. The current tip is assumed to be complete.
func (c *cache) hasTip(tip, current plumbing.Hash) (bool, error) {
	ok, err := c.hasObject(tip)
	if !ok || err != nil || tip == current || c.shallow == nil {
		return ok, err
	}
	peeled, err := c.peel(tip)
	if err != nil {
		return true, nil //nolint:nilerr // The caller runs checkTree next, which reports the error.
	}
	return c.hasCommitWithTree(peeled.commit)
}

// hasObject reports whether an object exists. It reads only the index.
func (c *cache) hasObject(h plumbing.Hash) (ok bool, err error) {
	defer c.recoverAsDamage(h, &err)
	switch err := c.store.HasEncodedObject(h); {
	case err == nil:
		return true, nil
	case errors.Is(err, plumbing.ErrObjectNotFound):
		return false, nil
	default:
		return false, c.markDamaged(fmt.Errorf("find object %s: %w", h, err))
	}
}

func (c *cache) hasCommit(h plumbing.Hash) (bool, error) {
	ok, err := c.hasObject(h)
	if !ok || err != nil {
		return false, err
	}
	_, err = c.readObject(plumbing.CommitObject, h)
	return err == nil, err
}

// selectHaves returns the commit of tip and a sample of its ancestors at exponentially increasing distances. The sample
// is kept small because it is sent with the request for every new commit.
func (c *cache) selectHaves(ctx context.Context, tip plumbing.Hash) (hashes []plumbing.Hash, err error) {
	peeled, err := c.peel(tip)
	if err != nil {
		return nil, err
	}
	n := 0
	var visitErr error
	_, err = c.walkHistory(ctx, peeled.commit, map[plumbing.Hash]bool{}, func(commit plumbing.Hash, _ []plumbing.Hash) bool {
		// Select the commits at positions 0, 1, 2, 4, 8 and so on.
		if n&(n-1) == 0 {
			var complete bool
			if complete, visitErr = c.hasCommitWithTree(commit); complete {
				hashes = append(hashes, commit)
			}
		}
		n++
		return n > maxNegotiationCommits || visitErr != nil
	})
	return hashes, errors.Join(err, visitErr)
}

// checkTree verifies that the entire tree of a tip is present by reading every directory and looking up every file.
// File content is verified later, when it is read. The cost grows with the size of the repository, so the check runs
// after a download and when a process first opens the cache, but not on every poll.
func (c *cache) checkTree(ctx context.Context, tip plumbing.Hash) error {
	peeled, err := c.peel(tip)
	if err != nil {
		return err
	}
	root, err := c.rootTreeHash(peeled.commit)
	if err != nil {
		return err
	}
	if c.verified == nil || len(c.verified) > maxVerifiedObjects {
		c.verified = map[plumbing.Hash]bool{}
	}
	seen := map[plumbing.Hash]bool{root: true}
	err = walkTree(ctx, root, func(h plumbing.Hash) ([]byte, error) {
		if n, err := c.objectSize(h); err != nil || n > maxCheckedTreeBytes {
			return nil, err
		}
		return c.readObject(plumbing.TreeObject, h)
	}, func(e treeEntry) (isNew bool, err error) {
		if seen[e.hash] || c.verified[e.hash] {
			return false, nil
		}
		seen[e.hash] = true
		if !e.mode.isBlob() {
			return true, nil
		}
		exists, err := c.hasObject(e.hash)
		if err == nil && !exists {
			err = c.markDamaged(fmt.Errorf("object %s of %q is missing", e.hash, e.name))
		}
		return true, err
	})
	if err == nil {
		maps.Copy(c.verified, seen)
	}
	return err
}

// walkTree calls visit for every entry of a tree, and descends into the subtrees for which visit returns true.
// Malformed trees are tolerated here and rejected when they are opened.
func walkTree(
	ctx context.Context,
	root plumbing.Hash,
	read func(plumbing.Hash) ([]byte, error),
	visit func(treeEntry) (isNew bool, err error),
) error {
	for pending := []plumbing.Hash{root}; len(pending) > 0; {
		last := len(pending) - 1
		data, err := read(pending[last])
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		pending = pending[:last]
		entries, _ := parseTree(data)
		for _, e := range entries {
			isNew, err := visit(e)
			if err != nil {
				return err
			}
			if isNew && e.mode.isDir() {
				pending = append(pending, e.hash)
			}
		}
	}
	return nil
}

// maxVerifiedObjects limits the size of cache.verified to about 5 MB, which is enough for years of changes.
const maxVerifiedObjects = 1 << 17

func (c *cache) rootTreeHash(commit plumbing.Hash) (root plumbing.Hash, err error) {
	defer c.recoverAsDamage(commit, &err)
	o, err := object.GetCommit(c.store, commit)
	if err != nil {
		return root, c.markDamaged(fmt.Errorf("read commit %s: %w", commit, err))
	}
	return o.TreeHash, nil
}

// markDamaged wraps err with wrapDamaged and records the first error that indicates cache damage.
func (c *cache) markDamaged(err error) error {
	if c.isUnmanaged {
		return &unreadableRepositoryError{err}
	}
	if err = wrapDamaged(err); c.damageErr == nil && errors.Is(err, ErrDamagedCache) {
		c.damageErr = err
	}
	return err
}

// recoverAsDamage converts a panic while reading object h into cache damage. It must be called with defer.
func (c *cache) recoverAsDamage(h plumbing.Hash, err *error) {
	if r := recover(); r != nil {
		*err = c.markDamaged(fmt.Errorf("object %s: %w", h, newPanicError(r)))
	}
}
