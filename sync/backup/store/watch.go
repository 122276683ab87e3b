package store

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// ResponseTimeout is how long a store may take to respond to a request that transfers no backup. That is enough for a
	// file server to wake its disks.
	ResponseTimeout = 20 * time.Second
	// stallTimeout is how long a transfer may go without progress.
	stallTimeout = 2 * time.Minute
	// cancelTimeout is how long canceled work may take to clean up.
	cancelTimeout = time.Second
)

// ErrHung means that a file system has not responded in time.
var ErrHung = errors.New("the file system does not respond; check its server, or mount it again")

// Work accesses a file system. Before each further step, it may call extend to set the time limit of that step.
type Work[T any] func(ctx context.Context, extend func(time.Duration)) (T, error)

// Watch runs work that accesses dir, and returns ErrHung if a step takes longer than its limit, which is timeout at first.
//
// A system call on a share whose server is off cannot be canceled, and by default NFS waits forever (nfs(5)). Watch therefore
// abandons such work, which must not share any variables with its caller. No further work on dir starts until it has returned,
// so that repeated attempts do not pile up threads.
func Watch[T any](ctx context.Context, dir string, timeout time.Duration, work Work[T]) (T, error) {
	var zero T
	if err := awaitAbandoned(ctx, dir, timeout); err != nil {
		return zero, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(timeout, func() { cancel(ErrHung) })
	defer timer.Stop()
	c := &call{dir: dir, done: make(chan struct{})}
	c.stepStart.Store(new(time.Now()))
	var result T
	var err error
	go func() {
		defer close(c.done)
		result, err = work(ctx, func(limit time.Duration) {
			c.stepStart.Store(new(time.Now()))
			timer.Reset(limit)
		})
	}()
	select {
	case <-c.done:
		return result, err
	case <-ctx.Done():
	}
	if cause := context.Cause(ctx); errors.Is(cause, ErrHung) || !c.await(cancelTimeout) {
		c.abandon()
		return zero, cause
	}
	return result, err
}

// WatchCall is like Watch for work that has only one step.
func WatchCall[T any](ctx context.Context, dir string, timeout time.Duration, work func() (T, error)) (T, error) {
	return Watch(ctx, dir, timeout, func(context.Context, func(time.Duration)) (T, error) { return work() })
}

// call is work in progress.
type call struct {
	dir       string
	stepStart atomic.Pointer[time.Time]
	done      chan struct{}
	// mounts describes the mounts that led to dir when the call was abandoned.
	mounts string
}

// abandoned lists the calls that hang. It is global because their threads belong to the process, and outlast a reload.
var abandoned struct {
	sync.Mutex
	calls []*call
}

func (c *call) await(timeout time.Duration) bool {
	select {
	case <-c.done:
		return true
	case <-time.After(timeout):
		return false
	}
}

func (c *call) hasReturned() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

func (c *call) abandon() {
	c.mounts = describeMounts(c.dir)
	abandoned.Lock()
	defer abandoned.Unlock()
	abandoned.calls = append(abandoned.calls, c)
}

// awaitAbandoned returns nil once no abandoned call accesses dir. The time that such a call has hung counts toward the timeout.
func awaitAbandoned(ctx context.Context, dir string, timeout time.Duration) error {
	abandoned.Lock()
	abandoned.calls = slices.DeleteFunc(abandoned.calls, (*call).hasReturned)
	calls := slices.Clone(abandoned.calls)
	abandoned.Unlock()
	for _, c := range calls {
		// After `umount -l`, a call keeps waiting for the old server, and says nothing about a new mount.
		if c.dir != dir || c.mounts != describeMounts(dir) {
			continue
		}
		select {
		case <-c.done:
		case <-ctx.Done():
		case <-time.After(timeout - time.Since(*c.stepStart.Load())):
			return ErrHung
		}
	}
	return context.Cause(ctx)
}

// describeMounts returns the entries of the mount table for dir and its parents. Reading them accesses none of the file systems.
func describeMounts(dir string) string {
	const mountPointField = 4                       // See proc_pid_mountinfo(5).
	table, _ := os.ReadFile("/proc/self/mountinfo") // Without the table, all mounts count as unchanged.
	var mounts strings.Builder
	for line := range strings.Lines(string(table)) {
		fields := strings.Fields(line)
		if len(fields) > mountPointField && strings.HasPrefix(dir+"/", strings.TrimSuffix(fields[mountPointField], "/")+"/") {
			mounts.WriteString(line)
		}
	}
	return mounts.String()
}
