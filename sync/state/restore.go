package state

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/gofrs/flock"

	"github.com/perch-gitops/perch/internal/durable"
)

const (
	restoreFile     = "restore.json"
	restoreLockFile = "restore.lock"
)

// RestorePhase is the last step of a restore that is complete.
type RestorePhase string

// These are the phases in their order. Each step can be repeated.
const (
	// RestoreBegun means that the new data is ready beside the old. From here on, the agent is suspended.
	RestoreBegun RestorePhase = "Begun"
	// RestoreStopped means that the control plane is stopped, and the kubelet no longer sees its manifests.
	RestoreStopped RestorePhase = "Stopped"
	// RestoreMovedOut means that the old data is in Restore.Outgoing.
	RestoreMovedOut RestorePhase = "MovedOut"
	// RestoreMovedIn means that the new data is in etcd's place.
	RestoreMovedIn RestorePhase = "MovedIn"
	// RestoreFinished means that the manifests are back, and the agent may run again.
	RestoreFinished RestorePhase = "Finished"
)

// Restore is the journal of `perch etcd restore` on this node. It is kept afterward, for `--undo`.
type Restore struct {
	// ID is the same on all nodes of a restore.
	ID      string       `json:"id"`
	Phase   RestorePhase `json:"phase"`
	Started time.Time    `json:"started"`
	// Command holds the arguments that identify the operator's request, so that the same command continues it.
	Command string `json:"command"`
	// IsUndo is true if Incoming is the member's own earlier data rather than a restored snapshot. An undo that raises the
	// revision ends with a journal in which this is false.
	IsUndo bool `json:"undo,omitempty"`
	// WasServed is true if clients may have seen a higher revision than that of the data in Original. A finished restore
	// implies it.
	WasServed bool `json:"served,omitempty"`
	// Revision is the revision at which the restored cluster starts.
	Revision int64 `json:"revision"`
	// ClusterID is the ID of the restored cluster.
	ClusterID uint64 `json:"clusterID"`
	// IncomingClusterID is the ID of the cluster whose data is in etcd's place from RestoreMovedIn on. It is zero in the journals
	// of releases up to 0.5.0.
	IncomingClusterID uint64 `json:"incomingClusterID,omitempty"`
	// Members lists the members of the restored cluster, and LeftOut the earlier ones that are not among them.
	Members []EtcdMember `json:"members"`
	LeftOut []EtcdMember `json:"leftOut,omitempty"`
	// ConfirmedOff names the members that an undo does not wait for, because the restore has left them out.
	ConfirmedOff []string `json:"confirmedOff,omitempty"`

	// DataDir is etcd's data directory on the host. WALDir is empty unless the write-ahead log is elsewhere.
	DataDir string `json:"dataDir"`
	WALDir  string `json:"walDir,omitempty"`
	// Incoming, Outgoing and Original are names of subdirectories of both. The data in Incoming replaces the current data,
	// which moves to Outgoing. Original has the data from before the restore, once that has moved.
	Incoming string `json:"incoming"`
	Outgoing string `json:"outgoing"`
	Original string `json:"original"`
}

// IsUnfinished reports whether a restore, which may be nil, has the node to itself.
func (r *Restore) IsUnfinished() bool { return r != nil && r.Phase != RestoreFinished }

// ReadRestore returns the journal of the last restore, or nil if there was none.
func ReadRestore(dir string) (*Restore, error) {
	path := filepath.Join(dir, restoreFile)
	restore := &Restore{}
	if _, err := os.Lstat(path); err != nil { // If the whole directory is unusable, opening the state reports that.
		return nil, nil //nolint:nilerr,nilnil // There is no journal.
	}
	if err := readJSON(path, restore); err != nil {
		return nil, fmt.Errorf("read %s: %w; if no restore of etcd is unfinished, remove the file", path, err)
	}
	return restore, nil
}

// SaveRestore writes the journal durably.
func SaveRestore(dir string, restore Restore) error {
	return durable.WriteJSON(filepath.Join(dir, restoreFile), restore)
}

// RemoveRestore removes the journal durably. The caller must hold the lock of LockRestore.
func RemoveRestore(dir string) error { return durable.Remove(filepath.Join(dir, restoreFile)) }

// ErrRestoreRunning means that a command holds the lock of LockRestore.
var ErrRestoreRunning = errors.New("another `perch etcd restore` is running on this node")

// LockRestore excludes all other writers of the journal. It is independent of the agent's lock.
func LockRestore(dir string) (unlock func() error, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	lock := flock.New(filepath.Join(dir, restoreLockFile))
	isLocked, err := lock.TryLock()
	if err == nil && !isLocked {
		err = ErrRestoreRunning
	}
	return lock.Unlock, err
}

// ErrRestoring means that no agent may run.
var ErrRestoring = errors.New("a restore of etcd is unfinished on this node; run the same `perch etcd restore` again, " +
	"or go back: with --undo from a restore, and with --cancel-undo from an undo")

// CheckNoRestore returns an error if a restore is unfinished, or may be.
func CheckNoRestore(dir string) error {
	restore, err := ReadRestore(dir)
	if restore.IsUnfinished() {
		return ErrRestoring
	}
	return err
}
