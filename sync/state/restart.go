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

// ErrRestartNotPending means that a restart request has been canceled or replaced, has expired, or that its restart has started.
var ErrRestartNotPending = errors.New("the restart request is no longer pending")

// RestartRequest is an operator's request to restart Pods without changing them.
type RestartRequest struct {
	// Pods lists the Pods by namespace/name. If it is empty, the request applies to all Pods that perch owns.
	Pods []string `json:"pods,omitempty"`
	// Alone is true if the restart must not wait for a rollout slot or for other API servers.
	Alone    bool   `json:"alone,omitempty"`
	Operator string `json:"by,omitempty"`
	Reason   string `json:"reason,omitempty"`
	// Since is when the operator made the request. It also identifies the request.
	Since time.Time `json:"since"`
}

// PendingRestart describes a restart that has not started yet.
type PendingRestart struct {
	// Pods is empty if all Pods are restarted.
	Pods []string `json:"pods,omitempty"`
	// Reason explains what the restart is waiting for.
	Reason string `json:"reason"`
}

// RequestRestart durably records a restart request, and merges it with a pending one. A Pod is restarted alone only if
// that was requested for it. The request supersedes an expired one for the same Pods, and revives none for other Pods.
func RequestRestart(dir string, request RestartRequest) error {
	return saveRestartRequest(dir, request, false)
}

// RenewRestartRequest is like RequestRestart, but for the rest of a restart that was stopped halfway. Since must be that of the
// original request, so that repeated attempts do not prolong it. A pending request is newer, and keeps its time.
func RenewRestartRequest(dir string, request RestartRequest) error {
	return saveRestartRequest(dir, request, true)
}

func saveRestartRequest(dir string, request RestartRequest, isRenewal bool) error {
	err := runLocked(dir, restartFile, func() error {
		if err := expirePendingRestart(dir, ""); err != nil {
			return err
		}
		if request.IsExpired() {
			return addExpiredRestart(dir, ExpiredRestart{Pods: request.Pods, Since: request.Since, Cause: "the restart was stopped halfway"})
		}
		if pending := ReadRestartRequest(dir); pending != nil {
			request.Alone = request.Alone && request.CanMerge(*pending)
			request.Pods = mergePods(pending.Pods, request.Pods)
			if isRenewal {
				request.Since = pending.Since
			}
		}
		if err := writeRestartFile(dir, restartFile, &request); err != nil {
			return err
		}
		// The request is in effect now, so an error would mislead. The old warning then stays until it is dismissed.
		writeRestartFile(dir, expiredRestartFile, ReadExpiredRestart(dir).without(&request)) //nolint:errcheck // See above.
		return nil
	})
	if err != nil {
		return fmt.Errorf("save the restart request: %w", err)
	}
	return nil
}

// mergePods returns the union of two lists of Pods, in which an empty list stands for all Pods.
func mergePods(a, b []string) []string {
	if len(a) == 0 || len(b) == 0 {
		return nil
	}
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// writeRestartFile replaces a file, or removes it if the content is nil. The caller must hold the lock.
func writeRestartFile[T any](dir, file string, content *T) error {
	if err := durable.RemoveTempFiles(dir, file); err != nil {
		return err
	}
	if content == nil {
		return durable.Remove(filepath.Join(dir, file))
	}
	return durable.WriteJSON(filepath.Join(dir, file), content)
}

// CanMerge reports whether a pending request can join this one without a change to its Alone setting, or is superseded
// because this request includes all of its Pods.
func (r RestartRequest) CanMerge(pending RestartRequest) bool {
	isMissing := func(pod string) bool { return !slices.Contains(r.Pods, pod) }
	includesAll := len(r.Pods) == 0 || (len(pending.Pods) > 0 && !slices.ContainsFunc(pending.Pods, isMissing))
	return r.Alone == pending.Alone || includesAll
}

// ReadRestartRequest returns the stored restart request, which may have expired. It returns nil if there is none or it cannot
// be decoded.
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
		if request := ReadRestartRequest(s.dir); !state.HasStarted(request) || request.IsExpired() {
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
