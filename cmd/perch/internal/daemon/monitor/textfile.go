package monitor

import (
	"bufio"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/internal/wait"
)

// writeInterval is how often the file is rewritten when nothing has changed. It matches the typical node_exporter
// scrape interval, so the file's age (node_textfile_mtime_seconds) indicates whether the agent is running.
const writeInterval = 15 * time.Second

var textfileFault = faults.Fault{Summary: "the agent cannot write metrics.textfile, so its alerts are outdated", Fix: "run `perch config check`"}

// Textfile keeps a node_exporter metrics file up to date.
type Textfile struct {
	Path string
	// Write writes the current metrics.
	Write  func(io.Writer) error
	Log    logrus.FieldLogger
	Faults *faults.Set

	// lastError is the most recently logged error. It is empty while writes succeed.
	lastError string
}

// Run writes the file immediately, on every change and every writeInterval until ctx is canceled. It leaves the file in
// place on exit because the file holds the node's last known state, and removing it would resolve the node's alerts.
func (t *Textfile) Run(ctx context.Context, changed <-chan struct{}) {
	for {
		err := t.replaceFile()
		t.logResult(err)
		t.Faults.Record(textfileFault, err)
		if !wait.SleepOrWake(ctx, writeInterval, changed) {
			return
		}
	}
}

// logResult logs each distinct error once, and logs the recovery when writes succeed again.
func (t *Textfile) logResult(err error) {
	switch {
	case err == nil && t.lastError != "":
		t.Log.Info("resumed writing metrics.textfile")
		t.lastError = ""
	case err != nil && err.Error() != t.lastError:
		t.Log.WithError(err).Error("failed to write metrics.textfile; continuing without it")
		t.lastError = err.Error()
	}
}

// replaceFile atomically replaces the metrics file. It skips fsync because the file is rewritten on the next start, and
// frequent syncs would add latency to etcd's disk.
//
// The directory may belong to another user, as on Fedora, so the temporary file is created exclusively and never opened
// through a link. Its name is fixed so that crashes leave at most one file behind. The name starts with a dot and does
// not end in .prom, which keeps node_exporter from reading a partial file.
func (t *Textfile) replaceFile() error {
	dir, name := filepath.Split(t.Path)
	tempPath := filepath.Join(dir, "."+name+".new")
	if err := os.Remove(tempPath); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	file, err := os.OpenFile(tempPath, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644) //nolint:gosec // node_exporter runs as a different user.
	if err != nil {
		return err
	}
	err = errors.Join(t.writeMetrics(file), file.Close())
	if err == nil {
		err = os.Rename(tempPath, t.Path)
	}
	if err != nil {
		err = errors.Join(err, os.Remove(tempPath))
	}
	return err
}

func (t *Textfile) writeMetrics(file *os.File) error {
	if err := file.Chmod(0o644); err != nil { // Override the umask.
		return err
	}
	buffered := bufio.NewWriter(file)
	return errors.Join(t.Write(buffered), buffered.Flush())
}
