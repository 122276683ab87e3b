// Package watcher watches a folder of manifests as a kubelet would, and says what a kubelet should never have met there.
//
// Three readers look at once. The first follows the kernel's own record of every change of a name (inotify), and reads each
// file that is named. The second lists the folder and reads all of it, over and over. The third is the kubelet's file source.
package watcher

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/test/conformance/parity/filesource"
)

// Kind is what is wrong.
type Kind string

// The kinds of faults.
const (
	Invalid   Kind = "invalid"          // the kubelet would refuse the file
	Partial   Kind = "partial"          // the file is not what its writer says that it is
	Duplicate Kind = "duplicate"        // two files define one Pod
	InPlace   Kind = "written in place" // a reader can see it half
	Emptied   Kind = "emptied"          // the folder had a Pod and has none
	Irregular Kind = "irregular"        // a folder, a link, or something else that is no file
	Moved     Kind = "moved"            // a manifest was taken away, or the whole folder
	Blind     Kind = "blind"            // the watcher missed something: the run proves nothing
)

// Report is what the readers did and found.
type Report struct {
	Events   int // changes of names and files
	Reads    int // of files
	Decoded  int // of those, the ones that had changed
	Listings int
	Updates  int             // of the kubelet's file source
	Faults   map[Kind]string // the first of each kind
}

// Watcher watches one folder.
type Watcher struct {
	folder string
	fd     int
	cancel context.CancelFunc
	owned  sync.WaitGroup // the goroutines

	mutex   sync.Mutex
	report  Report
	decoded map[string]decoded // by file: what was read last
	judged  map[string]error   // by content: what podcheck says

	names map[string]bool // the manifests, as inotify tells
	held  bool            // there was a Pod
}

type decoded struct {
	data []byte
	pod  string
}

const watched = unix.IN_CREATE | unix.IN_MODIFY | unix.IN_MOVED_FROM | unix.IN_MOVED_TO | unix.IN_DELETE | unix.IN_DELETE_SELF | unix.IN_MOVE_SELF

// Start watches a folder that is there. It has to be stopped.
func Start(folder string) (*Watcher, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("watch %s: %w", folder, err)
	}
	if _, err := unix.InotifyAddWatch(fd, folder, watched); err != nil {
		return nil, fmt.Errorf("watch %s: %w", folder, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	w := &Watcher{folder: folder, fd: fd, cancel: cancel, decoded: map[string]decoded{}, judged: map[string]error{}, names: map[string]bool{}}
	w.report.Faults = map[Kind]string{}
	updates := filesource.Start(ctx, folder, "cp-1", 100*time.Millisecond, w.refused)
	w.owned.Go(func() { w.follow(ctx) })
	w.owned.Go(func() { w.list(ctx) })
	w.owned.Go(func() {
		for {
			select {
			case <-updates:
				w.count(func(r *Report) { r.Updates++ })
			case <-ctx.Done():
				return
			}
		}
	})
	return w, nil
}

// Stop reads what has happened until now, and returns what was found.
func (w *Watcher) Stop() Report {
	w.cancel()
	w.owned.Wait()
	unix.Close(w.fd) //nolint:errcheck // nothing was written
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return w.report
}

// Faults returns what was found until now.
func (w *Watcher) Faults() map[Kind]string {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	found := map[Kind]string{}
	for kind, text := range w.report.Faults {
		found[kind] = text
	}
	return found
}

func (w *Watcher) count(add func(*Report)) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	add(&w.report)
}

func (w *Watcher) fault(kind Kind, format string, args ...any) {
	w.count(func(r *Report) {
		if _, known := r.Faults[kind]; !known {
			r.Faults[kind] = fmt.Sprintf(format, args...)
		}
	})
}

// refused is told what the kubelet's file source cannot read.
func (w *Watcher) refused(file string, err error) {
	text := err.Error()
	for _, harmless := range []string{
		"no such file",                         // removed between its event and the look at it, by whoever may
		"overflow",                             // the source is slower than the writer, and watches anew; the listing sees all
		"doesn't exist in cache",               // likewise
		"too many open files", "no space left", // other watchers of this machine: the listing sees all
	} {
		if strings.Contains(text, harmless) {
			return
		}
	}
	w.fault(Invalid, "the kubelet's file source: %s: %v", file, err)
}
