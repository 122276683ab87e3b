// Package manifestdir is the only writer of the kubelet's staticPodPath.
//
// Files change there by rename(2) and unlink(2) alone, one at a time; the folder itself is never emptied, moved or
// replaced. Files that no revision names are never touched. A foreign file that would shadow one of ours in the kubelet's
// eyes is an error, found before anything is written.
package manifestdir

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render"
)

// Dir is a staticPodPath. Not safe for concurrent use.
type Dir struct {
	// Parse reads a manifest, and Text writes one. They are package render's; the simulator replaces them with caches.
	Parse func(file string, data []byte) (render.Manifest, error)
	Text  func(m render.Manifest, attempt int) []byte // but for one that updates a running Pod
	// Changes, if not nil, counts the changes of the folder, so that Scan can reuse its last result. Only the simulator knows that number.
	Changes func() int64

	path  string
	files map[string]reading // as the last scan found them: a poll reads only what has changed
	anew  time.Time          // when all of them were read
	last  Scan               // that was made
	count int64              // of changes before it
}

// New returns the folder at an absolute path. It is looked at only when it is used: a mount may come late.
func New(path string) *Dir { return &Dir{path: path, Parse: render.Parse, Text: render.Manifest.Bytes} }

// Path is where the folder lies.
func (d *Dir) Path() string { return d.path }

// Carry carries out one change and returns once it is on the disk. A manifest that is written says, by its annotations,
// which content it is and which attempt wrote it. Where the file system refuses that, the manifest has its old content or its new one, whole.
func (d *Dir) Carry(change Change, attempt int) error {
	return d.CarryIf(change, attempt, func() error { return nil })
}

// CarryIf is Carry unless check returns an error, which is asked at the last moment before the kubelet can see the change.
func (d *Dir) CarryIf(change Change, attempt int, check func() error) error {
	path := filepath.Join(d.path, change.File)
	if change.Early {
		attempt = earlyAttempt
	}
	var err error
	switch {
	case change.Action == Remove:
		if err = check(); err == nil {
			err = durable.Remove(path)
		}
	case change.UID != "":
		err = durable.WriteFileIf(path, change.New.Update(attempt, change.UID), check)
	default:
		err = durable.WriteFileIf(path, d.Text(*change.New, attempt), check)
	}
	if err != nil {
		return fmt.Errorf("%s manifest %s: %w", change.Action, path, err)
	}
	return nil
}

// Sweep removes the temporary files that a killed Carry of one of these files left behind. The kubelet never read them:
// their names start with a dot.
func (d *Dir) Sweep(files ...string) error {
	if err := durable.Sweep(d.path, files...); err != nil {
		return fmt.Errorf("tidy %s: %w", d.path, err)
	}
	return nil
}

// Check makes sure that the folder is there. perch does not make it: where it is missing, the kubelet has stopped every
// static Pod or will, and a mount that is late would then hide what was written.
func (d *Dir) Check() error {
	info, err := os.Stat(d.path)
	if err != nil {
		return fmt.Errorf("read staticPodPath: %w; nothing was changed; create the folder or mount it, as the kubelet's configuration says", err)
	}
	if !info.IsDir() {
		return fmt.Errorf("read staticPodPath: %s is not a folder; nothing was changed; perch needs a folder, so set the kubelet's staticPodPath to one", d.path)
	}
	return nil
}
