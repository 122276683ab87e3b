package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

const lastSyncFile = "last-sync.json"

// LastSync is what the last poll of Git came to.
type LastSync struct {
	Time    time.Time         `json:"time"`
	Outcome lifecycle.Outcome `json:"outcome"`
	Commit  string            `json:"commit"`
	Error   string            `json:"error"`
	Newest  *Newest           `json:"newest,omitempty"`  // the commit that Git names
	Wanted  *Origin           `json:"wanted,omitempty"`  // the newest revision that this node accepts, whether it may run or not
	Waits   *Waits            `json:"waits,omitempty"`   // what it has to wait for
	Drift   []string          `json:"drift,omitempty"`   // what somebody has changed in staticPodPath, and perch was told to leave
	Polled  string            `json:"polled,omitempty"`  // what came of asking Git: unchanged, new, refused or failed; empty: it was not asked
	Refused *Refusal          `json:"refused,omitempty"` // why the commit is not run

	Verified time.Time `json:"verified,omitzero"` // when the first place of the repository last named a commit that this node accepts
	Missed   int       `json:"missed,omitempty"`  // polls since then in which it did not
	Signer   string    `json:"signer,omitempty"`  // who signed it, where that is asked
	Alarm    string    `json:"alarm,omitempty"`   // what is suspicious about the silence of Git

	// Fallback is the error of source.url if a mirror is followed instead, else empty.
	Fallback string `json:"fallback,omitempty"`
	// FallbackRefused is set if source.url names a commit that this node refuses.
	FallbackRefused *Refusal `json:"fallbackRefused,omitempty"`

	// StandIns are the static Pods that stand in for normal ones while there is no API server.
	StandIns []StandIn `json:"standIns,omitempty"`

	// Warnings are the lasting problems of the node that do not stop it from following Git.
	Warnings []Warning `json:"warnings,omitempty"`
}

// StandIn is where a stand-in stood when it was last looked at.
type StandIn struct {
	Pod     string `json:"pod"`               // namespace/name
	For     string `json:"for"`               // the labels of the normal Pods
	Runs    bool   `json:"runs"`              // it is in place; else it rests
	Problem string `json:"problem,omitempty"` // why it cannot be started or stopped, or nobody can tell whether it is needed
}

// Newest is the commit that Git named last, whether this node can use it or not.
type Newest struct {
	Commit   string `json:"commit"`
	Subject  string `json:"subject,omitempty"`
	Unusable string `json:"unusable,omitempty"` // why it is refused, or cannot be rendered here; empty: it is what the node goes by
}

// Waits says what an acceptable revision waits for.
type Waits struct {
	For    string    `json:"for"` // hold, podHold, window, turn, etcd, peers, version or standIn
	Reason string    `json:"reason"`
	Again  time.Time `json:"again,omitzero"` // when it is looked at again, before the next sync
	Until  time.Time `json:"until,omitzero"` // when that ends by itself; zero: it does not
}

// SaveLastSync replaces the record by a rename but without fsync: a poll every few seconds must not make an etcd disk
// wait, and a record lost with the power costs nobody anything. This process goes by it even if the disk refuses it.
func (s *Store) SaveLastSync(last LastSync) error {
	s.last = &last
	return durable.WriteAdvisory(filepath.Join(s.dir, lastSyncFile), last)
}

// ReadLastSync returns the record, or nil if there is none or the power went while it was written.
func ReadLastSync(dir string) (*LastSync, error) {
	data, err := os.ReadFile(filepath.Join(dir, lastSyncFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read last sync: %w", err)
	}
	var last LastSync
	if err != nil || json.Unmarshal(data, &last) != nil {
		return nil, nil
	}
	return &last, nil
}

// LastSync returns this node's record; without one its time is zero. Nobody else writes it while the lock is held.
func (s *Store) LastSync() LastSync {
	if s.last != nil {
		return *s.last
	}
	if last, err := ReadLastSync(s.dir); err == nil && last != nil {
		return *last
	}
	return LastSync{}
}
