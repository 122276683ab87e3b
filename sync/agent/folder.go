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

// folder watches staticPodPath. A watch can break, if the folder is replaced or the kernel's limits are reached. So it only speeds things up: each sync
// scans the folder, too.
type folder struct {
	changed chan struct{} // receives soon after a change; holds one

	path    string
	log     logrus.FieldLogger
	watcher *fsnotify.Watcher // nil where there can be none
	warned  bool
	cancel  context.CancelFunc
	watch   sync.WaitGroup
}

// settling is how long to wait for the rest of an edit: an editor writes, renames and removes.
const settling = 200 * time.Millisecond

// watchFolder begins to watch; stop ends it.
func (a *Agent) watchFolder(ctx context.Context) *folder {
	ctx, cancel := context.WithCancel(ctx)
	f := &folder{changed: make(chan struct{}, 1), path: a.Rollout.Dir.Path(), log: a.Log, cancel: cancel}
	if a.Watch != nil {
		f.watch.Go(func() { a.Watch(ctx, f.changed) })
		return f
	}
	var err error
	if f.watcher, err = fsnotify.NewWatcher(); err != nil {
		f.warn(err)
		return f
	}
	f.keep()
	f.watch.Go(func() { f.follow(ctx) })
	return f
}

// keep renews the watch, in case the folder has been replaced.
func (f *folder) keep() {
	if f.watcher == nil {
		return
	}
	if err := f.watcher.Add(f.path); err != nil {
		f.warn(err)
		return
	}
	f.warned = false
}

func (f *folder) warn(err error) {
	if !f.warned {
		f.log.WithError(err).Warn("staticPodPath cannot be watched: changes by hand are noticed at the next sync only")
	}
	f.warned = true
}

func (f *folder) follow(ctx context.Context) {
	var settled <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case event, ok := <-f.watcher.Events:
			if !ok {
				return
			}
			if !strings.HasPrefix(filepath.Base(event.Name), ".") && settled == nil { // the kubelet does not read those
				settled = time.After(settling)
			}
		case <-f.watcher.Errors: // an overflow: something has changed
			settled = time.After(settling)
		case <-settled:
			settled = nil
			wait.End(f.changed)
		}
	}
}

func (f *folder) stop() {
	f.cancel()
	f.watch.Wait()
	if f.watcher != nil {
		f.watcher.Close() //nolint:errcheck // nothing is lost with it
	}
}
