package state

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
)

const (
	restartFile         = "restart.json"
	canceledRestartFile = "restart-canceled.json"
)

// ErrRestartNotPending means that a restart request has been canceled or replaced, or that its restart has started.
var ErrRestartNotPending = errors.New("the restart request is no longer pending")

// RestartRequest is an operator's request to restart Pods without changing them.
type RestartRequest struct {
	// Pods lists the Pods by namespace/name. If it is empty, the request applies to all Pods that perch owns.
	Pods []string `json:"pods,omitempty"`
	// Alone is true if the restart must not wait for a rollout slot or for other API servers.
	Alone    bool      `json:"alone,omitempty"`
	Operator string    `json:"by,omitempty"`
	Reason   string    `json:"reason,omitempty"`
	Since    time.Time `json:"since"`
}

// PendingRestart describes a restart that has not started yet.
type PendingRestart struct {
	// Pods is empty if all Pods are restarted.
	Pods []string `json:"pods,omitempty"`
	// Reason explains what the restart is waiting for.
	Reason string `json:"reason"`
}

// RequestRestart durably records a restart request, and merges it with a pending one. A Pod is restarted alone only if
// that was requested for it.
func RequestRestart(dir string, request RestartRequest) error {
	return writeLocked(dir, restartFile, "save the restart request", func() any {
		pending := ReadRestartRequest(dir)
		if pending != nil && !request.CanMerge(*pending) {
			request.Alone = false
		}
		switch {
		case pending == nil:
		case len(pending.Pods) == 0 || len(request.Pods) == 0:
			request.Pods = nil
		default:
			request.Pods = slices.Compact(slices.Sorted(slices.Values(slices.Concat(pending.Pods, request.Pods))))
		}
		return request
	})
}

// CanMerge reports whether a pending request can join this one without a change to its Alone setting, or is superseded
// because this request includes all of its Pods.
func (r RestartRequest) CanMerge(pending RestartRequest) bool {
	isMissing := func(pod string) bool { return !slices.Contains(r.Pods, pod) }
	includesAll := len(r.Pods) == 0 || (len(pending.Pods) > 0 && !slices.ContainsFunc(pending.Pods, isMissing))
	return r.Alone == pending.Alone || includesAll
}

// ReadRestartRequest returns the pending restart request. It returns nil if there is none or it cannot be decoded.
func ReadRestartRequest(dir string) *RestartRequest {
	return durable.ReadJSONOrZero[*RestartRequest](filepath.Join(dir, restartFile))
}

// ReadCanceledRestart returns the last request that was canceled, or nil.
func ReadCanceledRestart(dir string) *RestartRequest {
	return durable.ReadJSONOrZero[*RestartRequest](filepath.Join(dir, canceledRestartFile))
}

// SaveNewChange saves a state whose change has just begun. If the change is for a restart request that is no longer pending, it
// returns ErrRestartNotPending instead. It shares a lock with CancelRestart, so only one of them succeeds for a request.
func (s *Store) SaveNewChange(state State) error {
	if state.InProgress.RequestedAt.IsZero() {
		return s.Save(state)
	}
	return runLocked(s.dir, restartFile, func() error {
		if !state.HasStarted(ReadRestartRequest(s.dir)) {
			return ErrRestartNotPending
		}
		return s.Save(state)
	})
}

// HasStarted reports whether the change in progress carries out a request, which may be nil. A crash can leave that request on disk.
func (s State) HasStarted(request *RestartRequest) bool {
	return request != nil && s.InProgress != nil && !request.Since.IsZero() && s.InProgress.RequestedAt.Equal(request.Since)
}

// CancelRestart durably cancels the pending request, or returns ErrRestartNotPending. It keeps the request under another name,
// by which a command that is waiting can tell a cancellation from a start.
func CancelRestart(dir string) error {
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) { // There is no place for the lock.
		return ErrRestartNotPending
	}
	return runLocked(dir, restartFile, func() error {
		stored, _ := Read(dir) // No agent resumes a change from a corrupt state.
		if request := ReadRestartRequest(dir); request == nil || stored.HasStarted(request) {
			return ErrRestartNotPending
		}
		if err := os.Rename(filepath.Join(dir, restartFile), filepath.Join(dir, canceledRestartFile)); err != nil {
			return fmt.Errorf("cancel the restart request: %w", err)
		}
		return durable.SyncDir(dir)
	})
}

// RemoveRestartRequest removes a request, unless an operator has extended or repeated it in the meantime.
func RemoveRestartRequest(dir string, request RestartRequest) error {
	return writeLocked(dir, restartFile, "remove the restart request", func() any {
		pending := ReadRestartRequest(dir)
		if pending == nil || pending.Equal(request) {
			return nil
		}
		return pending
	})
}

// Equal reports whether two values describe the same request.
func (r RestartRequest) Equal(other RestartRequest) bool {
	return r.Since.Equal(other.Since) && r.Alone == other.Alone && slices.Equal(r.Pods, other.Pods)
}
