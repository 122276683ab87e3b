package state

import (
	"path/filepath"
	"slices"
	"time"
)

const restartFile = "restart.json"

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
	var request *RestartRequest
	if readJSON(filepath.Join(dir, restartFile), &request) != nil {
		return nil
	}
	return request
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
