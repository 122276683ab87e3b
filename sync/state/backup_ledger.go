package state

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
)

const (
	backupLedgerFile = "backup-ledger.json"
	// maxLedgerFiles limits the entries of a place that perch may not prune. Files beyond it count as another machine's.
	maxLedgerFiles = 10_000
)

// BackupLedger holds the facts on which retention depends. Unlike Backups, it is not advisory. An earlier release drops the
// fields that it does not know, so a missing field must keep more backups, and never fewer.
// It records which copies are this machine's, because file names cannot, and write-only credentials cannot read a marker.
type BackupLedger struct {
	// Machine is a hash of the ID of the machine that has written the files in Places.
	Machine string `json:"machine,omitempty"`
	// Last describes etcd in the newest backup.
	Last *EtcdPosition `json:"last,omitempty"`
	// Recipients is a hash of the recipients of the copies that have the name of the newest backup. It is empty if they are unknown.
	Recipients string `json:"recipients,omitempty"`
	// Resets lists the unexplained losses of etcd's data, oldest first.
	Resets []DataReset `json:"resets,omitempty"`
	// Places describes the state directory and the destinations, by their names.
	Places map[string]*BackupPlace `json:"places,omitempty"`
}

// EtcdPosition is the cluster and the revision of a backup.
type EtcdPosition struct {
	Backup string `json:"backup"`
	DataPosition
}

// DataReset means that etcd's revision fell, or its cluster changed, between two backups and without a restore.
type DataReset struct {
	// Backup is the name of the last backup from before, and Proven that of the last one that had passed a drill, if any.
	Backup string `json:"backup"`
	Proven string `json:"proven,omitempty"`
	Reason string `json:"reason"`
	// IsRestored is true once an operator has restored etcd afterward.
	IsRestored bool `json:"restored,omitempty"`
}

// BackupPlace describes the backups in one place, by the names of their unencrypted files.
type BackupPlace struct {
	// Files holds the size of each file that this machine has written, or zero if that is unknown.
	Files map[string]int64 `json:"files,omitempty"`
	// InheritedBefore is the time before which a release without a ledger has written this node's backups, or zero.
	InheritedBefore time.Time `json:"inheritedBefore,omitzero"`
	// Failed lists the files that have failed their last drill.
	Failed []string `json:"failed,omitempty"`
	// Retentions lists the longest retentions that a bucket has had since the node's own file last set one. None of them keeps
	// everything that another one keeps.
	Retentions []BackupRetention `json:"retentions,omitempty"`
	// UnknownRetentionUntil is the time of the newest backup that was copied without a record of its retention, or zero.
	UnknownRetentionUntil time.Time `json:"unknownRetentionUntil,omitzero"`
}

// BackupRetention holds the limits of a retention. Zero means no limit.
type BackupRetention struct {
	Count int           `json:"count,omitempty"`
	Age   time.Duration `json:"ageNanoseconds,omitempty"`
}

// Place returns the place with the given name, and adds it if it is missing.
func (l *BackupLedger) Place(name string) *BackupPlace {
	if l.Places == nil {
		l.Places = map[string]*BackupPlace{}
	}
	if l.Places[name] == nil {
		l.Places[name] = &BackupPlace{}
	}
	return l.Places[name]
}

// Add records a file that this machine writes.
func (p *BackupPlace) Add(name string, sizeBytes int64) {
	if p.Files == nil {
		p.Files = map[string]int64{}
	}
	if len(p.Files) >= maxLedgerFiles {
		p.Remove(slices.Min(slices.Collect(maps.Keys(p.Files))))
	}
	p.Files[name] = sizeBytes
}

// Remove forgets a file.
func (p *BackupPlace) Remove(name string) {
	delete(p.Files, name)
	p.SetFailed(name, false)
}

// SetFailed records the result of a file's drill.
func (p *BackupPlace) SetFailed(name string, hasFailed bool) {
	p.Failed = slices.DeleteFunc(p.Failed, func(other string) bool { return other == name })
	if hasFailed {
		p.Failed = append(p.Failed, name)
	}
}

// ReadBackupLedger returns the ledger, which is empty if there is no file.
func ReadBackupLedger(dir string) (BackupLedger, error) {
	path := filepath.Join(dir, backupLedgerFile)
	var ledger BackupLedger
	if err := readJSON(path, &ledger); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return BackupLedger{}, fmt.Errorf("read %s: %w; copy the local backups that you need, and then remove that file", path, err)
	}
	return ledger, nil
}

// SaveBackupLedger replaces the ledger. The caller must hold the lock of the backups.
func SaveBackupLedger(dir string, ledger BackupLedger) error {
	return durable.WriteJSON(filepath.Join(dir, backupLedgerFile), ledger)
}
