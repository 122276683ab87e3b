package durable

import (
	"os"

	"golang.org/x/sys/unix"
)

// allocate gives a file its blocks. Unlike zeros, preallocated blocks are neither compressed nor copied at their first
// write (fallocate(2)).
func allocate(file *os.File, size int64) error {
	err := unix.Fallocate(int(file.Fd()), 0, 0, size) //nolint:gosec // A file descriptor fits into an int.
	if err == nil || isDiskFull(err) {
		return os.NewSyscallError("fallocate", err)
	}
	return writeZeros(file, size) // Not every file system supports the call.
}
