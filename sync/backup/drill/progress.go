package drill

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// slowestBytesPerSecond sets the deadline at which the kubelet ends a temporary Pod that a killed perch has left behind.
const slowestBytesPerSecond = 256 << 10

// progressWatch cancels work that grows with the data once that has stalled. It is not safe for concurrent use.
type progressWatch struct {
	timer   *time.Timer
	timeout time.Duration
	// lastWrite is the newest modification that observeDatabase has seen.
	lastWrite time.Time
}

func watchProgress(ctx context.Context, timeout time.Duration) (_ context.Context, _ *progressWatch, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("no progress for %s", timeout)) })
	return ctx, &progressWatch{timer: timer, timeout: timeout}, func() {
		timer.Stop()
		cancel(nil)
	}
}

func (w *progressWatch) note() { w.timer.Reset(w.timeout) }

// observeDatabase counts a write to the database in a data directory as progress.
func (w *progressWatch) observeDatabase(dataDir string) {
	if info, err := os.Stat(filepath.Join(dataDir, "member", "snap", "db")); err == nil && !info.ModTime().Equal(w.lastWrite) {
		w.lastWrite = info.ModTime()
		w.note()
	}
}
