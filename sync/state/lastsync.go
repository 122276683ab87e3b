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

// LastSync holds the result of the last sync.
type LastSync struct {
	Time    time.Time         `json:"time"`
	Outcome lifecycle.Outcome `json:"outcome"`
	Commit  string            `json:"commit"`
	Error   string            `json:"error"`
	// Newest is the commit that the followed ref points to.
	Newest *NewestCommit `json:"newest,omitempty"`
	// Desired is the newest revision that this node accepts, whether or not it may be applied yet.
	Desired *Origin `json:"wanted,omitempty"`
	// Wait explains why the desired revision is waiting.
	Wait *Wait `json:"waits,omitempty"`
	// Restart describes the restart that is waiting.
	Restart *PendingRestart `json:"restart,omitempty"`
	// Drift describes the manual edits that were left in place.
	Drift []string `json:"drift,omitempty"`
	// SavedEdits lists the copies of the manual edits that perch has recently replaced.
	SavedEdits []SavedEdit `json:"savedEdits,omitempty"`
	// PollResult is "unchanged", "new", "refused" or "failed". It is empty if Git was not polled.
	PollResult string `json:"polled,omitempty"`
	// Refusal explains why the commit was refused.
	Refusal *Refusal `json:"refused,omitempty"`
	// RefusalCause is the cause of the refusal in one short line.
	RefusalCause string `json:"refusalCause,omitempty"`

	// VerifiedAt is when source.url last returned a commit that this node accepts.
	VerifiedAt time.Time `json:"verified,omitzero"`
	// MissedPolls counts the polls since VerifiedAt that returned no such commit.
	MissedPolls int `json:"missed,omitempty"`
	// FetchFailure is set while source.url offers no commit at all.
	FetchFailure *FetchFailure `json:"fetchFailure,omitempty"`
	// Signer identifies the signer of the commit, if signatures are verified.
	Signer string `json:"signer,omitempty"`
	// Alarm explains why the source is considered stale.
	Alarm string `json:"alarm,omitempty"`

	// Fallback is the error from source.url if a mirror is being followed instead.
	Fallback string `json:"fallback,omitempty"`
	// FallbackRefusal is set if source.url returns a commit that this node refuses.
	FallbackRefusal *Refusal `json:"fallbackRefused,omitempty"`

	// StandIns lists the static Pods that replace regular Pods while the API server is unavailable.
	StandIns []StandIn `json:"standIns,omitempty"`

	// Pods holds what the agent has seen of its Pods between changes.
	Pods PodHealth `json:"pods,omitzero"`

	// Warnings lists the persistent problems that need an operator's attention.
	Warnings []Warning `json:"warnings,omitempty"`
}

// FetchFailure describes the fetches that have failed since the last one that worked.
type FetchFailure struct {
	Since time.Time `json:"since"`
	// IsCredentialRejected is true if the server has rejected the credential in one of them.
	IsCredentialRejected bool `json:"credentialRejected,omitempty"`
}

// StandIn holds the state of a stand-in at its last check.
type StandIn struct {
	// Pod is the namespace/name of the stand-in.
	Pod string `json:"pod"`
	// Selector is the label selector of the regular Pods.
	Selector string `json:"for"`
	// Running is true if the stand-in is in the manifest directory.
	Running bool `json:"runs"`
	// Problem explains why the stand-in cannot be checked, started or stopped.
	Problem string `json:"problem,omitempty"`
}

// NewestCommit describes the commit that was fetched last, whether or not this node can use it.
type NewestCommit struct {
	Commit  string `json:"commit"`
	Subject string `json:"subject,omitempty"`
	// UnusableReason explains why the commit is refused or cannot be rendered for this node. It is empty for a usable
	// commit.
	UnusableReason string `json:"unusable,omitempty"`
	// Barrier is the commit that separates this one from the desired revision. It is empty if there is none.
	Barrier string `json:"barrier,omitempty"`
	// Steps lists the commits that the node runs before this one, starting with that of the desired revision.
	Steps []string `json:"steps,omitempty"`
	// Digest identifies the manifests of this commit while there is a barrier. It is not stored, because each poll sets it.
	Digest string `json:"-"`
}

// Wait explains why an acceptable revision is waiting.
type Wait struct {
	// Check is the name of the preflight check; see lifecycle.WaitReasons.
	Check  string `json:"for"`
	Reason string `json:"reason"`
	// RetryAt, if set, is when the check is repeated ahead of the next sync.
	RetryAt time.Time `json:"again,omitzero"`
	// Until, if set, is when the wait expires.
	Until time.Time `json:"until,omitzero"`
	// HeldPod is the first Pod whose hold causes the wait.
	HeldPod string `json:"heldPod,omitempty"`
	// NeedsCommit is true if the other nodes wait in the same way, so that only another commit ends the wait.
	NeedsCommit bool `json:"needsCommit,omitempty"`
}

// SaveLastSync replaces the record atomically but without fsync. Frequent polls must not slow down etcd's disk, and
// losing the record in a power failure is harmless. This process uses the new record even if the write fails.
func (s *Store) SaveLastSync(last LastSync) error {
	s.lastSync = &last
	err := durable.WriteJSONNoSync(filepath.Join(s.dir, lastSyncFile), last)
	var unsaved []byte
	if err != nil {
		unsaved, _ = json.Marshal(last) //nolint:errchkjson // The write has returned the same error.
	}
	s.unsavedLastSync.Store(&unsaved)
	return err
}

// UnsavedLastSync returns a copy of the record if the disk has an older one, and otherwise nil. It is safe for concurrent use.
func (s *Store) UnsavedLastSync() *LastSync {
	var last LastSync
	if data := s.unsavedLastSync.Load(); data == nil || json.Unmarshal(*data, &last) != nil {
		return nil
	}
	return &last
}

// ReadLastSync returns the stored record. It returns nil if there is none, or if a power failure has corrupted it.
func ReadLastSync(dir string) (*LastSync, error) {
	data, err := os.ReadFile(filepath.Join(dir, lastSyncFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read last sync: %w", err)
	}
	var last LastSync
	if err != nil || json.Unmarshal(data, &last) != nil {
		return nil, nil //nolint:nilerr // A missing or corrupt file means that the last sync is unknown.
	}
	return &last, nil
}

// LastSync returns the current record, or the zero value if there is none. No other process writes the record while the
// lock is held.
func (s *Store) LastSync() LastSync {
	if s.lastSync != nil {
		return *s.lastSync
	}
	if last, err := ReadLastSync(s.dir); err == nil && last != nil {
		return *last
	}
	return LastSync{}
}
