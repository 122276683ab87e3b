package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/gofrs/flock"
	"k8s.io/utils/ptr"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

const (
	// lockFile and workDirName are in the directory of the local backups.
	lockFile    = ".lock"
	workDirName = ".work"

	// pollInterval is how often the lock and the state are checked.
	pollInterval    = 200 * time.Millisecond
	maxMessageBytes = 1000
	// lookupTimeout is how long the holder of the lock waits for the path of a destination, which it can do without.
	lookupTimeout = time.Second

	interruptionMessage = "perch was killed, or the node lost power"
)

// operation is the exclusive right to write backups and their record. The kernel releases it when its process ends.
type operation struct {
	manager *Manager
	lock    *flock.Flock
	record  state.Backups
	// ledger is valid after loadLedger. If ledgerErr is set, it could not be read, and nothing is pruned.
	ledger    state.BackupLedger
	ledgerErr error
	// workDir is an empty directory for temporary files.
	workDir string
}

// begin waits for the lock, and records that a backup is being taken, so that the next holder notices if this process is killed.
func (m *Manager) begin(ctx context.Context) (*operation, error) {
	o, err := m.lock(ctx)
	if err != nil {
		return nil, err
	}
	o.record.Running = &state.BackupStep{}
	o.save()
	return o, nil
}

// lock waits for the lock, and cleans up after a process that was killed.
func (m *Manager) lock(ctx context.Context) (*operation, error) {
	if err := os.MkdirAll(m.Dir(), 0o700); err != nil {
		return nil, err
	}
	o := &operation{manager: m, lock: flock.New(filepath.Join(m.Dir(), lockFile)), workDir: filepath.Join(m.Dir(), workDirName)}
	isLocked, err := o.lock.TryLock()
	if err == nil && !isLocked {
		if m.OnLockBusy != nil {
			m.OnLockBusy()
		}
		_, err = o.lock.TryLockContext(ctx, pollInterval)
	}
	if err != nil {
		return nil, fmt.Errorf("lock the backups: %w", preferCause(ctx, err))
	}
	o.record = m.readRecord()
	m.config().dropRemovedDestinations(&o.record)
	if step := o.record.Running; step != nil {
		o.recordInterruption(*step)
	}
	o.recordInterruptedCopies(ctx)
	err = os.RemoveAll(o.workDir)
	if err == nil {
		err = os.Mkdir(o.workDir, 0o700)
	}
	if err != nil {
		defer o.end()
		return nil, o.recordFailure(ctx, "", err)
	}
	return o, nil
}

// end saves the record, removes the temporary files and releases the lock.
func (o *operation) end() {
	removeErr := os.RemoveAll(o.workDir) // This comes first, because the disk may be full.
	o.record.Running = nil
	o.save()
	if err := errors.Join(removeErr, o.lock.Unlock()); err != nil {
		o.manager.Log.WithError(err).Warn("failed to clean up after a backup")
	}
}

// save writes the record. If the disk is too full for that, the manager keeps it, so that the agent still reports a failure.
func (o *operation) save() {
	m := o.manager
	err := state.SaveBackups(m.StateDir, o.record)
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.unsaved = nil
	if err != nil {
		m.unsaved = o.record.Clone()
	}
}

// Record returns the results of this node's backups, or nil if there are none.
func (m *Manager) Record() *state.Backups {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	stored := state.ReadBackups(m.StateDir)
	// Another process may have taken a backup since there was room again.
	if m.unsaved != nil && !stored.Times().Backup.After(m.unsaved.Times().Backup) {
		return m.unsaved.Clone()
	}
	return stored
}

func (m *Manager) readRecord() state.Backups {
	return ptr.Deref(m.Record(), state.Backups{})
}

func (o *operation) recordInterruption(step state.BackupStep) {
	if step.Drill != "" {
		o.record.Drill = &state.Drill{Backup: step.Drill, Time: state.Now(), Verdict: string(temppod.Inconclusive), Message: interruptionMessage}
		return
	}
	o.setFailure(step.Destination, interruptionMessage)
}

// recordFailure records and returns the error of the given destination, or of the local backup if that is empty. A step
// that was called off has not failed.
func (o *operation) recordFailure(ctx context.Context, destination string, err error) error {
	isCalledOff := ctx.Err() != nil || errors.Is(err, ErrChanging) || errors.Is(err, etcd.ErrNoMember)
	if !isCalledOff {
		o.setFailure(destination, err.Error())
	}
	return err
}

func (o *operation) setFailure(destination, message string) {
	failure := &state.BackupFailure{Time: state.Now(), Message: sanitize.Text(sanitize.OneLine(message), maxMessageBytes)}
	if destination == "" {
		o.record.Local.Failure = failure
		return
	}
	target := o.record.Destinations[destination]
	target.Failure = failure
	o.setDestination(destination, target)
}

func (o *operation) setDestination(name string, target state.BackupTarget) {
	if o.record.Destinations == nil {
		o.record.Destinations = map[string]state.BackupTarget{}
	}
	o.record.Destinations[name] = target
}

// isChanging reports whether Pods are being replaced. A change that has left the node degraded does not count, nor does one
// that no agent continues.
func (m *Manager) isChanging() bool {
	if state.CheckNoRestore(m.StateDir) != nil {
		return true
	}
	stored, err := state.Read(m.StateDir)
	return err == nil && stored.InProgress != nil && stored.InProgress.IsActive() && m.IsAgentRunning()
}

// cancelOnChange returns a context that ends with ErrChanging as soon as Pods are being replaced.
func (m *Manager) cancelOnChange(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	if m.isChanging() {
		cancel(ErrChanging)
	}
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for wait.Sleep(ctx, pollInterval) {
			if m.isChanging() {
				cancel(ErrChanging)
			}
		}
	})
	return ctx, func() {
		cancel(nil)
		watcher.Wait()
	}
}

// preferCause returns the reason why ctx has ended, or else err.
func preferCause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
