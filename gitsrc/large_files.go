package gitsrc

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"
)

// ListTrackedFiles returns the size in bytes of each file in the index of the working tree, by path. As in the index, sizes
// are truncated to 32 bits.
func (r *Repository) ListTrackedFiles() (sizes map[string]int64, err error) {
	defer recoverPanic(&err)
	index, err := r.cache.store.Index()
	if err != nil {
		return nil, fmt.Errorf("read the index of %s: %w", r.cache.dir, err)
	}
	sizes = make(map[string]int64, len(index.Entries))
	for _, entry := range index.Entries {
		sizes[entry.Name] = int64(entry.Size)
	}
	return sizes, nil
}

// maxNamedFiles limits the files that an error names.
const maxNamedFiles = 5

// nameLargeFiles adds the large files of a commit to the error of a download that has exceeded a limit. It finds them by
// fetching the commit without them, so it returns the error unchanged if the server does not support partial clones.
func (s *Source) nameLargeFiles(ctx context.Context, from *endpoint, tip plumbing.Hash, limitErr error) error {
	if server, isServer := from.upstream.(remoteUpstream); !isServer || !server.CanFilter() {
		return limitErr
	}
	// The objects must not reach the cache, where a commit with its root directory counts as complete.
	dir := s.dir + ".new"
	partial, err := createCache(dir)
	if err != nil {
		return limitErr
	}
	defer func() { _ = discardCache(dir) }() // The next clone removes what is left.
	minBytes := min(s.cfg.Limits.ObjectBytes, s.cfg.Limits.FetchBytes/8)
	var files []string
	err = s.runStep(ctx, "download", func(ctx context.Context) (err error) {
		if err = s.downloadPack(ctx, from, partial, tip, nil, fetchOptions{depth: 1, omittedBlobBytes: minBytes}); err == nil {
			files, err = partial.listMissingFiles(ctx, tip)
		}
		return err
	})
	if err != nil || len(files) == 0 {
		return limitErr
	}
	return fmt.Errorf("%w; the commit has files of %d bytes or more, such as %q", limitErr, minBytes, files)
}

// listMissingFiles returns the paths of up to maxNamedFiles files of a commit or tag whose content the cache lacks.
func (c *cache) listMissingFiles(ctx context.Context, tip plumbing.Hash) (files []string, err error) {
	peeled, err := c.peel(tip)
	if err != nil {
		return nil, err
	}
	root, err := c.rootTreeHash(peeled.commit)
	if err != nil {
		return nil, err
	}
	var dir string
	dirs := map[plumbing.Hash]string{root: ""}
	err = walkTree(ctx, root, func(h plumbing.Hash) ([]byte, error) {
		dir = dirs[h]
		return c.readObject(plumbing.TreeObject, h)
	}, func(e treeEntry) (isNew bool, err error) {
		if _, isSeen := dirs[e.hash]; isSeen || len(files) == maxNamedFiles || len(dir) > DefaultPathBytes {
			return false, nil
		}
		if e.mode.isDir() {
			dirs[e.hash] = path.Join(dir, e.name)
			return true, nil
		}
		isPresent, err := c.hasObject(e.hash)
		if e.mode.isBlob() && !isPresent {
			files = append(files, path.Join(dir, e.name))
		}
		return false, err
	})
	slices.Sort(files)
	return files, err
}
