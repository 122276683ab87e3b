package etcd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/sync/state"
)

// This file decides whether the journal of a restore still describes the member's data. kubeadm resets and joins a node without
// touching perch's state directory, so a journal can outlive its data.

// restoreMarkFile lies in the directory "member" of all data that a restore moves, where etcd ignores it. The cluster ID cannot
// identify that data: a member that was added again has the same, and so does a new cluster at the old addresses.
const restoreMarkFile = ".perch-restore"

// MarkRestoreData durably marks the data in a subdirectory of a journal, of which "" is etcd's own place. It does nothing if
// there is no data.
func MarkRestoreData(j state.Restore, subdir string) error {
	dir := filepath.Join(j.DataDir, subdir, "member")
	switch err := durable.Create(filepath.Join(dir, restoreMarkFile), nil, nil); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil && !errors.Is(err, fs.ErrExist):
		return err
	default:
		return durable.SyncDir(dir)
	}
}

// ReadRestoreClusterID returns the ID of the cluster whose write-ahead log is in a subdirectory of a journal, or zero.
func ReadRestoreClusterID(j state.Restore, subdir string) uint64 {
	if j.WALDir != "" {
		return ReadClusterID(filepath.Join(j.WALDir, subdir))
	}
	return ReadClusterID(filepath.Join(j.DataDir, subdir, "member", "wal"))
}

// IsRestoreDataReplaced reports whether etcd's place has other data than a journal has put there or found there. Missing or
// damaged data is not replaced, because its disk may only be unmounted, and the journal then keeps etcd from starting empty.
func IsRestoreDataReplaced(j state.Restore) bool {
	clusterID := ReadRestoreClusterID(j, "")
	_, databaseErr := os.Lstat(filepath.Join(j.DataDir, "member", "snap", "db"))
	if clusterID == 0 || databaseErr != nil {
		return false
	}
	isMovedIn := j.Phase == state.RestoreMovedIn || j.Phase == state.RestoreFinished
	if j.IncomingClusterID == 0 { // Releases up to 0.5.0 mark no data, and name only the restored cluster.
		isRestored := clusterID == j.ClusterID
		if isMovedIn {
			return isRestored == j.IsUndo
		}
		return isRestored && !j.IsUndo && j.Phase != state.RestoreMovedOut
	}
	if isMovedIn && clusterID != j.IncomingClusterID {
		return true
	}
	// A member that was added again after a finished restore can still take part in its undo.
	_, markErr := os.Lstat(filepath.Join(j.DataDir, "member", restoreMarkFile))
	return j.IsUnfinished() && errors.Is(markErr, fs.ErrNotExist)
}

// EndReplacedRestore removes an unfinished journal whose data has been replaced, and reports whether it has done so. It leaves
// the journal of a running command alone.
func EndReplacedRestore(stateDir string) (isEnded bool, err error) {
	isReplaced := func() bool {
		j, _ := state.ReadRestore(stateDir) // state.CheckNoRestore reports a damaged journal.
		return j.IsUnfinished() && IsRestoreDataReplaced(*j)
	}
	if !isReplaced() { // Taking the lock on every call would make commands fail now and then.
		return false, nil
	}
	unlock, err := state.LockRestore(stateDir)
	if errors.Is(err, state.ErrRestoreRunning) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer unlock() //nolint:errcheck // Closing the file releases the lock.
	if !isReplaced() {
		return false, nil
	}
	err = state.RemoveRestore(stateDir)
	return err == nil, err
}
