package manifestdir

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/perch-gitops/perch/render"
)

// maxFileBytes is the kubelet's size limit for a manifest (pkg/kubelet/config, maxConfigLength).
const maxFileBytes = 10 << 20

// cacheEntry holds a parsed file for as long as the file is unchanged, so that an idle node does not reread it.
type cacheEntry struct {
	// stat is the file's metadata from just before it was read.
	stat syscall.Stat_t
	// settled is true if the file was old enough for any later write to change its timestamps.
	settled  bool
	manifest render.Manifest
	// err is the parse error if the file is not a Pod manifest.
	err error
}

// settleDelay exceeds the timestamp resolution of any file system, including the 2 seconds of FAT. Two writes within
// this period may get the same timestamp.
var settleDelay = 3 * time.Second

// cacheTTL limits how long a file is cached, because a write through a memory mapping may not update its timestamps.
const cacheTTL = time.Hour

func (d *Dir) readManifest(name string, cached cacheEntry) (render.Manifest, error) {
	path := filepath.Join(d.path, name)
	info, err := os.Stat(path)
	if err != nil {
		return render.Manifest{}, err
	}
	if !info.Mode().IsRegular() {
		return render.Manifest{}, fmt.Errorf("not a regular file (%s)", info.Mode().Type())
	}
	stat := *info.Sys().(*syscall.Stat_t)
	accessTime, changeTime := findTimestamps(&stat)
	// Ignore the access time, which changes on reads.
	*accessTime = syscall.Timespec{}
	// Unlike the other timestamps, ctime cannot be set arbitrarily.
	changed := time.Unix(changeTime.Unix())
	entry := cacheEntry{stat: stat, settled: d.ChangeCount != nil || time.Since(changed) > settleDelay}
	if cached.settled && cached.stat == entry.stat && !d.AlwaysRead {
		d.cache[name] = cached
		return cached.manifest, cached.err
	}
	data, err := readFile(path)
	if err != nil {
		return render.Manifest{}, err
	}
	if len(cached.manifest.Data) > 0 && bytes.Equal(cached.manifest.Data, data) {
		entry.manifest = cached.manifest
	} else {
		entry.manifest, entry.err = d.Parse(name, data)
	}
	d.cache[name] = entry
	return entry.manifest, entry.err
}

// HasChangedWithin reports whether a file may have been written or renamed within a duration.
func (d *Dir) HasChangedWithin(name string, duration time.Duration) bool {
	info, err := os.Stat(filepath.Join(d.path, name))
	if err != nil {
		return false
	}
	_, changeTime := findTimestamps(info.Sys().(*syscall.Stat_t))
	return time.Since(time.Unix(changeTime.Unix())) < duration
}

func readFile(path string) ([]byte, error) {
	// O_NONBLOCK prevents blocking if the file has been replaced with a FIFO.
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // The file is only read.
	return io.ReadAll(io.LimitReader(file, maxFileBytes+1))
}

// ReadInvalidFile returns the content of a regular file that defines no Pod, or nil if it cannot be read.
func (d *Dir) ReadInvalidFile(name string) []byte {
	path := filepath.Join(d.path, name)
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	data, _ := readFile(path) // The caller only wants to keep a copy.
	return data
}
