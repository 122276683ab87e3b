package agent

import (
	"context"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/fsnotify/fsnotify"
	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/wait"
)

// debounceDelay lets an edit finish before it is reported, since editors write, rename and remove several files.
const debounceDelay = 200 * time.Millisecond

// dirWatcher watches the manifest directory. A watch can break if the directory is replaced or the kernel's limits are
// reached, so it only speeds up drift detection. Each sync also scans the directory.
type dirWatcher struct {
	changed chan struct{} // changed receives a value shortly after a change.
	// onChange is called first. It runs on the watcher's goroutine.
	onChange func()

	path      string
	log       logrus.FieldLogger
	inotify   *fsnotify.Watcher // inotify is nil if the kernel's watch is unavailable or replaced.
	hasWarned bool
	cancel    context.CancelFunc
	running   sync.WaitGroup
}

// watchManifestDir starts a watcher, which the caller must stop.
func (a *Agent) watchManifestDir(ctx context.Context) *dirWatcher {
	ctx, cancel := context.WithCancel(ctx)
	w := &dirWatcher{changed: make(chan struct{}, 1), path: a.Rollout.Dir.Path(), log: a.Log, cancel: cancel, onChange: a.newUpgradeWatch()}
	if watch := a.Watch; watch != nil {
		w.running.Go(func() { watch(ctx, w.reportChange) })
		return w
	}
	var err error
	if w.inotify, err = fsnotify.NewWatcher(); err != nil {
		w.warnOnce(err)
		return w
	}
	w.renew()
	w.running.Go(func() { w.forwardEvents(ctx) })
	return w
}

// renew adds the watch again, in case the directory has been replaced.
func (w *dirWatcher) renew() {
	if w.inotify == nil {
		return
	}
	if err := w.inotify.Add(w.path); err != nil {
		w.warnOnce(err)
		return
	}
	w.hasWarned = false
}

func (w *dirWatcher) warnOnce(err error) {
	if !w.hasWarned {
		w.log.WithError(err).Warn("failed to watch staticPodPath; drift will only be detected at the next sync")
	}
	w.hasWarned = true
}

func (w *dirWatcher) forwardEvents(ctx context.Context) {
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
		case <-w.inotify.Errors: // The event queue has overflowed, so something has changed.
			debounce = time.After(debounceDelay)
		case <-debounce:
			debounce = nil
			w.reportChange()
		}
	}
}

func (w *dirWatcher) reportChange() {
	w.onChange()
	wait.Wake(w.changed)
}

func (w *dirWatcher) stop() {
	w.cancel()
	w.running.Wait()
	if w.inotify != nil {
		w.inotify.Close() //nolint:errcheck // Closing a watch cannot lose data.
	}
}
