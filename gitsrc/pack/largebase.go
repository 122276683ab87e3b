package pack

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
)

// storeBase returns the content that write produces, for use as the base of deltas. It must be passed to freeBase.
//
// A base that exceeds MaxObjectBytes is mapped from a temporary file, so that the kernel can reclaim its memory.
func (r *resolver) storeBase(size int64, write func(io.Writer) error) ([]byte, error) {
	if size <= r.limits.MaxObjectBytes {
		buf := bytes.NewBuffer(r.bases.get(size))
		err := write(buf)
		return buf.Bytes(), err
	}
	data, err := mapTemporaryFile(filepath.Dir(r.file.f.Name()), size, write)
	if errors.As(err, new(syscall.Errno)) {
		r.file.err = fmt.Errorf("store a large object: %w", err)
	}
	return data, err
}

func (r *resolver) freeBase(data []byte) {
	if int64(len(data)) <= r.limits.MaxObjectBytes {
		r.bases.put(data)
		return
	}
	_ = syscall.Munmap(data) // This fails only for memory that is not mapped.
}

// mapTemporaryFile writes size bytes to a file without a name, and maps it into memory.
func mapTemporaryFile(dir string, size int64, write func(io.Writer) error) ([]byte, error) {
	f, err := os.CreateTemp(dir, "tmp_pack_")
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // The mapping outlasts the descriptor.
	if err := os.Remove(f.Name()); err != nil {
		return nil, err
	}
	w := bufio.NewWriter(f)
	if err := write(w); err != nil {
		return nil, err
	}
	if err := w.Flush(); err != nil {
		return nil, err
	}
	return syscall.Mmap(int(f.Fd()), 0, int(size), syscall.PROT_READ, syscall.MAP_SHARED) //nolint:gosec // A descriptor fits into an int.
}
