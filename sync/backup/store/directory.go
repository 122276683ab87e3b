package store

import (
	"context"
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
	return d.put(ctx, name, source, func() {})
}

func (d Directory) put(ctx context.Context, name string, source Source, onProgress func()) error {
	entries, err := os.ReadDir(d.Path)
	if ctx.Err() != nil { // The share has hung, and a partial file may belong to a later attempt by now.
		return context.Cause(ctx)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return errors.New("the directory does not exist; create or mount it")
	}
	onProgress()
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
		err = d.write(ctx, name, source, onProgress)
	}
	if errors.Is(err, syscall.EROFS) {
		return fmt.Errorf("the directory is read-only; if the service's sandbox is the cause, run `systemctl edit perch`, and add ReadWritePaths=-%s under [Service]", d.Path)
	}
	return err
}

func (d Directory) write(ctx context.Context, name string, source Source, onProgress func()) error {
	partial := filepath.Join(d.Path, "."+name+partialExtension)
	err := writeFile(ctx, partial, source, onProgress)
	if err == nil {
		err = os.Rename(partial, filepath.Join(d.Path, name))
	}
	if err != nil {
		_ = os.Remove(partial) // The next Put tries again.
		return err
	}
	return durable.SyncDir(d.Path)
}

// List implements Store.
func (d Directory) List(context.Context) ([]Entry, error) { return d.list(func() {}) }

func (d Directory) list(onProgress func()) ([]Entry, error) {
	files, err := os.ReadDir(d.Path)
	var entries []Entry
	for _, file := range files {
		onProgress()
		if info, err := file.Info(); err == nil && info.Mode().IsRegular() { // Another node may have pruned the file.
			entries = append(entries, Entry{Name: file.Name(), SizeBytes: info.Size()})
		}
	}
	return entries, err
}

// Open implements Store.
func (d Directory) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	return OpenFile(ctx, filepath.Join(d.Path, name))
}

// Remove implements Store.
func (d Directory) Remove(_ context.Context, name string) error {
	return durable.Remove(filepath.Join(d.Path, name))
}
