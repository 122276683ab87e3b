package headroom

import (
	"errors"

	"golang.org/x/sys/unix"
)

const (
	// A new Pod needs a few dozen directories and small files: its hosts file, its logs, and the writable layers and the
	// metadata of its sandbox and its container.
	minPodBytes  = 1 << 20
	minPodInodes = 100
	// probeBytes is well below minPodBytes, so that the probe does not take the last blocks from etcd.
	probeBytes = minPodBytes / 4
	// internalReserveBytes is the most that ext4 counts as free, but withholds even from root (fs/ext4/super.c,
	// ext4_set_resv_clusters).
	internalReserveBytes = 16 << 20
)

// IsFull reports whether a directory is known to have no room for root to start a Pod. The counters of a file system may
// overlook a quota or a lack of room for metadata, so IsFull also tries a write. The counters alone decide for a directory
// that the agent's service may not write to.
func IsFull(dir string) bool {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil {
		return false
	}
	if lacksRoom(&fs) {
		return true
	}
	err := writeProbe(dir)
	return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT)
}

// lacksRoom reports whether the counters of a file system rule out a new Pod.
func lacksRoom(fs *unix.Statfs_t) bool {
	if fs.Blocks == 0 { // Some FUSE file systems report no size.
		return false
	}
	blockSize := uint64(fs.Bsize) //nolint:gosec // The size is positive.
	// btrfs reserves nothing for root. Its free blocks include those that can hold only metadata (fs/btrfs/super.c,
	// btrfs_statfs).
	hasRootReserve := !isBtrfs(fs) && fs.Bfree*blockSize >= minPodBytes+internalReserveBytes
	lacksBlocks := fs.Bavail*blockSize < minPodBytes && !hasRootReserve
	lacksInodes := fs.Files > 0 && fs.Ffree < minPodInodes // btrfs reports no inodes.
	return lacksBlocks || lacksInodes
}

func isBtrfs(fs *unix.Statfs_t) bool {
	const btrfsMagic = 0x9123683e
	return uint32(fs.Type) == btrfsMagic //nolint:gosec // The type has 32 bits.
}
