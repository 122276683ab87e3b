package state

import (
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
)

const backupsFile = "backups.json"

// Backups holds the results of this node's backups. It is a part of `perch status -o json`.
type Backups struct {
	// Local describes the backups in the state directory.
	Local BackupTarget `json:"local"`
	// Destinations describes the copies, by the name of their destination.
	Destinations map[string]BackupTarget `json:"destinations,omitempty"`
	// Omitted lists the files that the last backup should contain but does not, each with the reason.
	Omitted []string `json:"omitted,omitempty"`
	// Excluded lists the mounted paths that the last backup has left out by design, such as logs, each with the reason.
	Excluded []string `json:"excluded,omitempty"`
	// Drill is the result of the last restore drill of a local backup.
	Drill *Drill `json:"drill,omitempty"`
	// Proven lists the last drills that have passed, oldest first.
	Proven []Drill `json:"proven,omitempty"`
	// Reset describes the last unexplained loss of etcd's data, until it is restored or the backups from before are deleted.
	Reset *DataReset `json:"reset,omitempty"`
	// Running is the step that is in progress, or that a crash has interrupted.
	Running *BackupStep `json:"running,omitempty"`
}

// BackupOverdueDelay is how long a scheduled backup may wait, for example for a change.
const BackupOverdueDelay = 2 * time.Hour

// BackupTarget describes the backups in one place.
type BackupTarget struct {
	// Last is the newest backup that has been stored there.
	Last *StoredBackup `json:"last,omitempty"`
	// Failure is set if the last attempt has failed.
	Failure *BackupFailure `json:"failure,omitempty"`
	// IsOnNode is true if Last is on one of the node's own file systems. OffNodeTime is then the time of the last backup
	// that was stored elsewhere, if any.
	IsOnNode    bool      `json:"onNode,omitempty"`
	OffNodeTime time.Time `json:"offNodeTime,omitzero"`
	// KeepsVersions is true if the last pruning has freed no space, because the bucket has versioning.
	KeepsVersions bool `json:"keepsVersions,omitempty"`
}

// LastOffNode returns the time of the newest backup that a destination has received away from the node, or zero.
func (t BackupTarget) LastOffNode() time.Time {
	if t.IsOnNode || t.Last == nil {
		return t.OffNodeTime
	}
	return t.Last.Time
}

// StoredBackup identifies a backup.
type StoredBackup struct {
	// Name is the name of the unencrypted file.
	Name string `json:"name"`
	// Time is when the snapshot was taken.
	Time      time.Time `json:"time"`
	SizeBytes int64     `json:"sizeBytes"`
	// Revision is etcd's revision in the backup. It is zero if a release without a BackupLedger has taken the backup.
	Revision int64 `json:"revision,omitempty"`
	// SHA256 is the hash of an encrypted copy. Anyone who knows a recipient can write such a file.
	SHA256 string `json:"sha256,omitempty"`
}

// BackupFailure describes a failed attempt to take, copy or prune backups.
type BackupFailure struct {
	Time    time.Time `json:"time"`
	Message string    `json:"message"`
}

// Drill is the result of a restore drill.
type Drill struct {
	// Backup is the name of the backup.
	Backup string    `json:"backup"`
	Time   time.Time `json:"time"`
	// Verdict is Passed, Failed, Inconclusive or Skipped.
	Verdict string `json:"verdict"`
	Message string `json:"message,omitempty"`
	// LacksOnlyServer is true if the drill was inconclusive only because an etcd host cannot test encryption keys. That is no warning.
	LacksOnlyServer bool `json:"lacksOnlyServer,omitempty"`
}

// BackupStep is a step of a backup. If both fields are empty, the step is taking the backup.
type BackupStep struct {
	// Destination is the name of the destination to which a backup was being copied. Only releases up to 0.11.0 set it,
	// because copies now run beside the other steps.
	Destination string `json:"destination,omitempty"`
	// Drill is the name of the backup that is being drilled.
	Drill string `json:"drill,omitempty"`
}

// BackupTimes summarizes Backups for other nodes. A zero time means never.
type BackupTimes struct {
	// Backup is the time of the newest local backup, and Copy that of the newest backup that has left the node.
	Backup time.Time `json:"backup,omitzero"`
	Copy   time.Time `json:"copy,omitzero"`
	// Drill is the time of the last drill that has passed.
	Drill time.Time `json:"drill,omitzero"`
}

// Times returns the summary of b, which may be nil.
func (b *Backups) Times() (times BackupTimes) {
	if b == nil {
		return times
	}
	if b.Local.Last != nil {
		times.Backup = b.Local.Last.Time
	}
	for _, destination := range b.Destinations {
		if last := destination.LastOffNode(); last.After(times.Copy) {
			times.Copy = last
		}
	}
	if len(b.Proven) > 0 {
		times.Drill = b.Proven[len(b.Proven)-1].Time
	}
	return times
}

// Clone returns a copy that shares nothing that is ever modified.
func (b Backups) Clone() *Backups {
	b.Destinations = maps.Clone(b.Destinations)
	b.Proven = slices.Clone(b.Proven)
	return &b
}

// ReadBackups returns the results of this node's backups, or nil if there are none. The backups themselves do not depend on
// this file, so a damaged one counts as missing.
func ReadBackups(dir string) *Backups {
	return durable.ReadJSONOrZero[*Backups](filepath.Join(dir, backupsFile))
}

// SaveBackups replaces the results. The caller must hold the lock of the backups.
func SaveBackups(dir string, backups Backups) error {
	return durable.WriteJSON(filepath.Join(dir, backupsFile), backups)
}
