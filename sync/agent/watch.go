package agent

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"time"

	"github.com/fsnotify/fsnotify"
	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/internal/wait"
)

// debounceDelay lets an edit finish before it is reported, since editors write, rename and remove several files.
const debounceDelay = 200 * time.Millisecond

// DirWatcher watches the manifest directory. A watch can break if the directory is replaced or the kernel's limits are
// reached, so it only speeds up drift detection. Each sync also scans the directory.
type DirWatcher interface {
	// Start calls onChange on another goroutine shortly after each change, until stop is called.
	Start(ctx context.Context, onChange func()) (stop func())
	// Renew is called after each poll.
	Renew()
}

// WatchFunc is a DirWatcher that calls onChange after each change, until ctx is done.
type WatchFunc func(ctx context.Context, onChange func())

// Start implements DirWatcher.
func (f WatchFunc) Start(ctx context.Context, onChange func()) (stop func()) {
	return wait.Go(ctx, func(ctx context.Context) { f(ctx, onChange) })
}

// Renew implements DirWatcher.
func (WatchFunc) Renew() {}

var watchFault = faults.Fault{
	Summary: "the agent cannot watch staticPodPath, so it notices edits and upgrades only at the next sync",
	Fix:     "if the directory exists, raise the sysctls fs.inotify.max_user_instances and max_user_watches, and run `systemctl reload perch`",
}

// Inotify is the DirWatcher of a real directory.
type Inotify struct {
	Path   string
	Log    logrus.FieldLogger
	Faults *faults.Set

	inotify   *fsnotify.Watcher // inotify is nil if the kernel's watch is unavailable.
	hasWarned bool
}

// Start implements DirWatcher.
func (w *Inotify) Start(ctx context.Context, onChange func()) (stop func()) {
	var err error
	if w.inotify, err = fsnotify.NewWatcher(); err != nil {
		w.warnOnce(err)
		return func() {}
	}
	w.Renew()
	return wait.Go(ctx, func(ctx context.Context) {
		defer w.inotify.Close() //nolint:errcheck // Closing a watch cannot lose data.
		w.forwardEvents(ctx, onChange)
	})
}

// Renew adds the watch again, in case the directory has been replaced.
func (w *Inotify) Renew() {
	if w.inotify == nil {
		return
	}
	if err := w.inotify.Add(w.Path); err != nil && !errors.Is(err, fsnotify.ErrClosed) {
		w.warnOnce(err)
		return
	}
	w.hasWarned = false
	w.Faults.Record(watchFault, nil)
}

func (w *Inotify) warnOnce(err error) {
	if !w.hasWarned {
		w.Log.WithError(err).Warn("failed to watch staticPodPath; drift will only be detected at the next sync")
	}
	w.hasWarned = true
	w.Faults.Record(watchFault, err)
}

func (w *Inotify) forwardEvents(ctx context.Context, onChange func()) {
	var debounce <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case event, ok := <-w.inotify.Events:
			if !ok {
				return
			}
			isHidden := strings.HasPrefix(filepath.Base(event.Name), ".") // The kubelet ignores hidden files.
			if !isHidden && debounce == nil {
				debounce = time.After(debounceDelay)
			}
		case <-w.inotify.Errors: //nolint:errcheck // The event queue has overflowed, so something has changed.
			debounce = time.After(debounceDelay)
		case <-debounce:
			debounce = nil
			onChange()
		}
	}
}
