package testutil

import (
	"os"

	"golang.org/x/sys/unix"
)

// KeepTempFilesInMemory moves the temporary directories of a test binary to a tmpfs, where fsync costs nothing. It leaves them alone if
// TMPDIR is set, or if /dev/shm is small or cannot hold programs, as in many containers.
func KeepTempFilesInMemory() {
	const dir, minFreeBytes = "/dev/shm", 4 << 30
	var fs unix.Statfs_t
	if os.Getenv("TMPDIR") != "" || unix.Access(dir, unix.W_OK) != nil || unix.Statfs(dir, &fs) != nil {
		return
	}
	if fs.Flags&unix.ST_NOEXEC == 0 && fs.Bavail*uint64(fs.Bsize) >= minFreeBytes { //nolint:gosec // A block size is positive.
		_ = os.Setenv("TMPDIR", dir) // The tests also work on a disk.
	}
}
