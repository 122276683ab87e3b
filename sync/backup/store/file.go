package store

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// chunkBytes is the most that one step of a transfer reads or writes.
const chunkBytes = 4 << 20

// Stat is like os.Stat for a path that may be on a share that hangs.
func Stat(ctx context.Context, path string) (fs.FileInfo, error) {
	return WatchCall(ctx, filepath.Dir(path), ResponseTimeout, func() (fs.FileInfo, error) { return os.Stat(path) })
}

// OpenFile is like os.Open for a path that may be on a share that hangs. The result is a *File for a regular file. A pipe has
// no time limit, because its writer may be waiting for a password.
func OpenFile(ctx context.Context, path string) (io.ReadCloser, error) {
	dir := filepath.Dir(path)
	info, err := Stat(ctx, path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return os.Open(path)
	}
	file, err := WatchCall(ctx, dir, ResponseTimeout, func() (*os.File, error) { return os.Open(path) })
	if err != nil {
		return nil, err
	}
	return &File{SizeBytes: info.Size(), ctx: ctx, file: file, chunk: new(bytes.Buffer)}, nil
}

// File reads a regular file, and fails with ErrHung if its file system stops responding.
type File struct {
	SizeBytes int64

	ctx  context.Context //nolint:containedctx // Read has no parameter for it.
	file *os.File
	// chunk holds what has been read ahead. It belongs to the abandoned call once err is set.
	chunk *bytes.Buffer
	err   error
}

func (f *File) Read(p []byte) (int, error) {
	if f.err == nil && f.chunk.Len() == 0 {
		_, f.err = WatchCall(f.ctx, filepath.Dir(f.file.Name()), stallTimeout, func() (int64, error) {
			return f.chunk.ReadFrom(io.LimitReader(f.file, chunkBytes))
		})
	}
	if f.err != nil {
		return 0, f.err
	}
	return f.chunk.Read(p)
}

// Close closes the file. If that would hang, it leaves the file to the garbage collector.
func (f *File) Close() error {
	_, err := WatchCall(context.WithoutCancel(f.ctx), filepath.Dir(f.file.Name()), cancelTimeout, func() (struct{}, error) {
		return struct{}{}, f.file.Close()
	})
	return err
}
