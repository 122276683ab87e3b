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

// maxFileSize is the kubelet's own limit for a manifest (pkg/kubelet/config, maxConfigLength): 10 MiB.
const maxFileSize = 10 << 20

// reading caches a parsed file for as long as it is unchanged, so that an idle node reads nothing.
type reading struct {
	file     syscall.Stat_t // as it was just before
	settled  bool           // and was old enough that any later write changes its times
	manifest render.Manifest
	err      error // why it is no manifest of a Pod
}

// settling exceeds the time resolution of any file system, FAT's 2 s included. Two writes within it may get the same time.
var settling = 3 * time.Second

// believed bounds how long a reading is cached: a write through mapped memory may not change the file's times.
const believed = time.Hour

func (d *Dir) read(name string, before reading) (render.Manifest, error) {
	path := filepath.Join(d.path, name)
	info, err := os.Stat(path)
	if err != nil {
		return render.Manifest{}, err
	}
	if !info.Mode().IsRegular() {
		return render.Manifest{}, fmt.Errorf("not a regular file (%s)", info.Mode().Type())
	}
	file := *info.Sys().(*syscall.Stat_t)
	file.Atim = syscall.Timespec{}         // when somebody has read it does not count
	changed := time.Unix(file.Ctim.Unix()) // unlike the others, this time cannot be set
	now := reading{file: file, settled: d.Changes != nil || time.Since(changed) > settling}
	if before.settled && before.file == now.file {
		d.files[name] = before
		return before.manifest, before.err
	}
	data, err := readFile(path)
	if err != nil {
		return render.Manifest{}, err
	}
	if len(before.manifest.Data) > 0 && bytes.Equal(before.manifest.Data, data) {
		now.manifest = before.manifest
	} else {
		now.manifest, now.err = d.Parse(name, data)
	}
	d.files[name] = now
	return now.manifest, now.err
}

func readFile(path string) ([]byte, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // does not block if it is a FIFO by now
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // opened for reading: nothing is lost
	return io.ReadAll(io.LimitReader(file, maxFileSize+1))
}
