// Package manifestdir is the only writer of the manifest directory, the kubelet's staticPodPath.
//
// Files are changed one at a time, and only with rename(2) and unlink(2). The directory itself is never emptied, moved
// or replaced. Unmanaged files are never modified. An unmanaged file that would shadow a managed one is an error, which
// is detected before anything is written.
package manifestdir

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render"
)

// Dir is a manifest directory. It is not safe for concurrent use.
type Dir struct {
	// Parse decodes a manifest. It defaults to render.Parse; the simulator replaces it with a cache.
	Parse func(file string, data []byte) (render.Manifest, error)
	// Encode encodes a manifest, except for in-place updates. It defaults to render.Manifest.Bytes; the simulator
	// replaces it with a cache.
	Encode func(m render.Manifest, attempt int) []byte
	// ChangeCount, if not nil, returns the number of changes to the directory, so that Scan can reuse its last result.
	// Only the simulator can provide it.
	ChangeCount func() int64
	// AlwaysRead makes Scan read every file, however old it is. The crash tests need the same system calls in every run.
	AlwaysRead bool

	path string
	// cache holds the files from the last scan, so that a poll reads only those that have changed.
	cache map[string]cacheEntry
	// cacheResetAt is when the cache was last discarded.
	cacheResetAt time.Time
	// lastScan is the most recent result of Scan, which was taken at lastChangeCount.
	lastScan        Scan
	lastChangeCount int64
}

// New returns the manifest directory at an absolute path. It does not access the directory, which may be mounted later.
func New(path string) *Dir {
	return &Dir{path: path, Parse: render.Parse, Encode: render.Manifest.Bytes}
}

// Reopen returns a Dir for the same directory that another goroutine can use. It may be called concurrently.
func (d *Dir) Reopen() *Dir { return &Dir{path: d.path, Parse: d.Parse, Encode: d.Encode} }

// Path returns the path of the directory.
func (d *Dir) Path() string { return d.path }

// Apply durably applies one change. A written manifest is annotated with its digest and the attempt that wrote it. If
// the write fails, the file has either its complete old content or its complete new content.
func (d *Dir) Apply(change Change, attempt int) error {
	return d.ApplyIf(change, attempt, func() error { return nil })
}

// ApplyIf is like Apply, but calls check immediately before the change becomes visible to the kubelet, and aborts if it
// returns an error.
func (d *Dir) ApplyIf(change Change, attempt int, check func() error) error {
	path := filepath.Join(d.path, change.File)
	if change.Early {
		attempt = earlyAttempt
	}
	write := durable.WriteFileIf
	if change.UsesReserve {
		write = durable.WriteReservedIf
	}
	var err error
	switch {
	case change.Action == Remove:
		if err = check(); err == nil {
			err = durable.Remove(path)
		}
	case change.UID != "":
		err = write(path, change.New.Update(attempt, change.UID), check)
	default:
		err = write(path, d.Encode(*change.New, attempt), check)
	}
	if err != nil {
		return fmt.Errorf("%s manifest %s: %w", change.Action, path, err)
	}
	return nil
}

// Reserve keeps the space for count writes of a file with up to size bytes. The kubelet ignores the reserved files, because
// their names start with a dot.
func (d *Dir) Reserve(file string, count, size int) error {
	return durable.Reserve(filepath.Join(d.path, file), count, int64(size))
}

// RemoveReserves gives back all space that Reserve has kept.
func (d *Dir) RemoveReserves() error { return durable.RemoveReserves(d.path) }

// RemoveTempFiles removes the temporary files that an interrupted Apply left behind for the given files. The kubelet
// ignores them, because their names start with a dot.
func (d *Dir) RemoveTempFiles(files ...string) error {
	if err := durable.RemoveTempFiles(d.path, files...); err != nil {
		return fmt.Errorf("remove temporary files from %s: %w", d.path, err)
	}
	return nil
}

// CheckExists returns an error if the directory does not exist. perch does not create it: if it is missing, the kubelet
// has stopped or will stop every static Pod, and a late mount would hide any files written there.
func (d *Dir) CheckExists() error {
	info, err := os.Stat(d.path)
	if err != nil {
		return fmt.Errorf("read staticPodPath: %w; nothing was changed; create or mount the directory that is set in the kubelet configuration", err)
	}
	if !info.IsDir() {
		return fmt.Errorf("read staticPodPath: %s is not a directory; nothing was changed; set the kubelet's staticPodPath to a directory", d.path)
	}
	return nil
}
