package store

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/perch-gitops/perch/internal/durable"
)

// partialExtension ends the name of a file that is being written.
const partialExtension = ".partial"

// Directory is a Store in a directory. The directory is never created, because it may be on a share that is not mounted.
type Directory struct {
	Path string
	// CheckSpace, if not nil, returns an error if a file of the given size must not be written to a directory.
	CheckSpace func(dir string, size int64) error
}

func (d Directory) String() string { return d.Path }

// Put implements Store. It first removes the partial files whose names have the same text before their last underscore,
// because other nodes may be writing to the same directory.
func (d Directory) Put(ctx context.Context, name string, source Source) error {
	entries, err := os.ReadDir(d.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return errors.New("the directory does not exist; create or mount it")
	}
	series := "." + name[:strings.LastIndex(name, "_")+1]
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), series) && strings.HasSuffix(entry.Name(), partialExtension) {
			err = errors.Join(err, os.Remove(filepath.Join(d.Path, entry.Name())))
		}
	}
	if err == nil && d.CheckSpace != nil {
		err = d.CheckSpace(d.Path, source.SizeBytes)
	}
	if err == nil {
		err = d.write(ctx, name, source)
	}
	if errors.Is(err, syscall.EROFS) {
		return fmt.Errorf("the directory is read-only; if the service's sandbox is the cause, run `systemctl edit perch`, and add ReadWritePaths=-%s under [Service]", d.Path)
	}
	return err
}

func (d Directory) write(ctx context.Context, name string, source Source) error {
	partial := filepath.Join(d.Path, "."+name+partialExtension)
	err := durable.Create(partial, nil, func(file *os.File) error {
		_, err := io.Copy(file, NewContextReader(ctx, io.NewSectionReader(source.File, 0, source.SizeBytes)))
		return err
	})
	if err == nil {
		err = verifyFile(ctx, partial, source.SHA256)
	}
	if err == nil {
		err = os.Rename(partial, filepath.Join(d.Path, name))
	}
	if err != nil {
		_ = os.Remove(partial) // The next Put tries again.
		return err
	}
	return durable.SyncDir(d.Path)
}

func verifyFile(ctx context.Context, path string, want []byte) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // The file is only read.
	hash := sha256.New()
	if _, err := io.Copy(hash, NewContextReader(ctx, file)); err != nil {
		return err
	}
	if !bytes.Equal(hash.Sum(nil), want) {
		return errors.New("the copy differs from the original")
	}
	return nil
}

// List implements Store.
func (d Directory) List(context.Context) ([]Entry, error) {
	files, err := os.ReadDir(d.Path)
	var entries []Entry
	for _, file := range files {
		if info, err := file.Info(); err == nil && info.Mode().IsRegular() { // Another node may have pruned the file.
			entries = append(entries, Entry{Name: file.Name(), SizeBytes: info.Size()})
		}
	}
	return entries, err
}

// Open implements Store.
func (d Directory) Open(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(filepath.Join(d.Path, name))
}

// Remove implements Store.
func (d Directory) Remove(_ context.Context, name string) error {
	return durable.Remove(filepath.Join(d.Path, name))
}
