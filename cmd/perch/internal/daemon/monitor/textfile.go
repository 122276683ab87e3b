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

	"github.com/perch-gitops/perch/internal/wait"
)

// writeInterval is how often the file is written without a change. It is as short as the usual scrape interval of node_exporter, so
// that the age of the file (node_textfile_mtime_seconds) shows whether an agent runs.
const writeInterval = 15 * time.Second

// Textfile keeps a file of metrics up to date.
type Textfile struct {
	Path  string
	Write func(io.Writer) error // the metrics
	Log   logrus.FieldLogger

	reported string // the last error that was logged; empty: it works
}

// Run writes the file now, at each change, and every 15 s, until the context ends. The file stays then, and grows old: it is the last
// known state of this node, and removing it would end the alerts about it.
func (t *Textfile) Run(ctx context.Context, changed <-chan struct{}) {
	for {
		t.report(t.replace())
		if !wait.Until(ctx, writeInterval, changed) {
			return
		}
	}
}

// report logs an error once, and its end.
func (t *Textfile) report(err error) {
	switch {
	case err == nil && t.reported != "":
		t.Log.Info("metrics.textfile is written again")
		t.reported = ""
	case err != nil && err.Error() != t.reported:
		t.Log.WithError(err).Error("metrics.textfile is not written; the agent goes on without it")
		t.reported = err.Error()
	}
}

// replace renames a new file to the path of the old one. It is not fsynced: after a power cut the next start writes it again,
// and etcd's disk must not wait for it every few seconds.
//
// The folder may belong to another user, as on Fedora. So the new file is created, never opened through a link. Its name is
// always the same, so that crashes leave one file at most. It begins with a dot and does not end in .prom, so that node_exporter
// does not read a partial file.
func (t *Textfile) replace() error {
	dir, name := filepath.Split(t.Path)
	temporary := filepath.Join(dir, "."+name+".new")
	if err := os.Remove(temporary); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	file, err := os.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644) //nolint:gosec // node_exporter is another user
	if err != nil {
		return err
	}
	err = errors.Join(t.fill(file), file.Close())
	if err == nil {
		err = os.Rename(temporary, t.Path)
	}
	if err != nil {
		err = errors.Join(err, os.Remove(temporary))
	}
	return err
}

func (t *Textfile) fill(file *os.File) error {
	if err := file.Chmod(0o644); err != nil { // the umask must not count
		return err
	}
	buffered := bufio.NewWriter(file)
	return errors.Join(t.Write(buffered), buffered.Flush())
}
