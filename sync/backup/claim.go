package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/gofrs/flock"
	"github.com/sirupsen/logrus"
)

// claimsDirName is the directory in the state directory that has a lock file for each destination.
const claimsDirName = "backup-copies"

// errClaimed means that a copy to a destination is in progress.
var errClaimed = errors.New("another copy is in progress")

// claim is the exclusive right to write to one destination. The kernel releases it when its process ends. Its file is empty
// unless a copy has begun and not ended, which shows the next holder that a process was killed.
type claim struct {
	lock *flock.Flock
	log  logrus.FieldLogger
}

func (m *Manager) locateClaim(d Destination) string {
	return filepath.Join(m.StateDir, claimsDirName, hashBytes([]byte(d.String()))[:16]+".lock")
}

// claim claims a destination. If another copy is in progress, it either waits or returns errClaimed.
func (m *Manager) claim(ctx context.Context, d Destination, waits bool) (*claim, error) {
	c := &claim{lock: flock.New(m.locateClaim(d)), log: m.Log}
	if err := os.MkdirAll(filepath.Dir(c.lock.Path()), 0o700); err != nil {
		return nil, err
	}
	isLocked, err := c.lock.TryLock()
	if err == nil && !isLocked {
		if !waits {
			return nil, errClaimed
		}
		if m.OnLockBusy != nil {
			m.OnLockBusy()
		}
		_, err = c.lock.TryLockContext(ctx, pollInterval)
	}
	if err != nil {
		return nil, fmt.Errorf("lock the destination: %w", preferCause(ctx, err))
	}
	return c, nil
}

// begin marks the start of a copy. The mark is a size, so it needs no free space.
func (c *claim) begin() error { return os.Truncate(c.lock.Path(), 1) }

func (c *claim) release() {
	if err := errors.Join(os.Truncate(c.lock.Path(), 0), c.lock.Unlock()); err != nil {
		c.log.WithError(err).Warn("failed to clean up after a copy")
	}
}

// hasUnfinishedCopy reports whether a copy to a destination has begun and not ended. Its process may still be running.
func (m *Manager) hasUnfinishedCopy(d Destination) bool {
	info, err := os.Stat(m.locateClaim(d))
	return err == nil && info.Size() > 0
}

// recordInterruptedCopies records a failure for each copy whose process was killed.
func (o *operation) recordInterruptedCopies(ctx context.Context) {
	m := o.manager
	for _, d := range m.config().Destinations {
		if !m.hasUnfinishedCopy(d) {
			continue
		}
		c, err := m.claim(ctx, d, false)
		if err != nil {
			continue // The copy is still running, or the next one reports the error.
		}
		if m.hasUnfinishedCopy(d) {
			o.setFailure(d.String(), interruptionMessage)
		}
		c.release()
	}
}
