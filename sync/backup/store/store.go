// Package store keeps files in a directory or in an S3-compatible bucket. A file appears completely or not at all, and is
// verified before Put returns.
package store

import (
	"context"
	"errors"
	"io"
	"os"
)

// ErrDenied means that the credentials do not permit an operation.
var ErrDenied = errors.New("access denied")

// ErrRefused matches the errors of an S3 store that last until the settings or the store's permissions change.
var ErrRefused = errors.New("the store has refused the request")

// ErrCorrupt means that a store keeps a file that differs from the one that it was sent.
var ErrCorrupt = errors.New("the checksum that the store has returned differs from that of the file")

// ErrVersionKept means that a removed file is hidden, but that its bucket keeps it as a version for an unknown time.
var ErrVersionKept = errors.New("the bucket keeps a version of the file")

// Store is a flat collection of files.
type Store interface {
	// String returns the path or the URL of the store. It contains no credentials.
	String() string
	Put(ctx context.Context, name string, source Source) error
	List(ctx context.Context) ([]Entry, error)
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	Remove(ctx context.Context, name string) error
}

// Entry is a file in a Store.
type Entry struct {
	Name      string
	SizeBytes int64
}

// Source is a local file with the checksums that were computed while it was written.
type Source struct {
	File        *os.File
	SizeBytes   int64
	MD5, SHA256 []byte
}

// NewContextReader returns a reader that fails once ctx is done.
func NewContextReader(ctx context.Context, r io.Reader) io.Reader {
	return readerFunc(func(p []byte) (int, error) {
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		return r.Read(p)
	})
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }
