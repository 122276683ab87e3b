package state

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

const expiredRestartFile = "restart-expired.json"

// RestartRequestTimeout is how long after an operator's request its restart may start. A request ignores pauses and maintenance
// windows, because someone is watching. That is no longer true days later.
const RestartRequestTimeout = time.Hour

// ExpiredRestart describes the Pods that an operator wanted restarted, but that could not be restarted in time.
type ExpiredRestart struct {
	// Pods is empty if the request was for all Pods.
	Pods []string `json:"pods,omitempty"`
	// Since is the time of the request that has expired last.
	Since time.Time `json:"since"`
	// Cause is the last obstacle to that request. It is empty if the agent has recorded none.
	Cause string `json:"cause,omitempty"`
}

// IsExpired reports whether it is too late to carry out a request. The age of a request from the future is unknown, because the
// clock has been set back, so a large step in either direction ends the request.
func (r RestartRequest) IsExpired() bool { return time.Since(r.Since).Abs() >= RestartRequestTimeout }

// ReadExpiredRestart returns the expired requests, or nil if an operator has repeated or dismissed them all.
func ReadExpiredRestart(dir string) *ExpiredRestart {
	return durable.ReadJSONOrZero[*ExpiredRestart](filepath.Join(dir, expiredRestartFile))
}

// ExpireRestartRequest durably ends the stored request if it has expired, so that no clock can revive it.
func ExpireRestartRequest(dir, cause string) error {
	return runLocked(dir, restartFile, func() error { return expirePendingRestart(dir, cause) })
}

// RecordExpiredRestart records the Pods that a restart has not reached in time.
func RecordExpiredRestart(dir string, expired ExpiredRestart) error {
	return runLocked(dir, restartFile, func() error { return addExpiredRestart(dir, expired) })
}

// DismissExpiredRestart forgets the expired requests.
func DismissExpiredRestart(dir string) error {
	return writeLocked(dir, expiredRestartFile, "dismiss the expired restart request", func() any { return nil })
}

// expirePendingRestart must be called with the lock.
func expirePendingRestart(dir, cause string) error {
	request := ReadRestartRequest(dir)
	if request == nil || !request.IsExpired() {
		return nil
	}
	if err := addExpiredRestart(dir, ExpiredRestart{Pods: request.Pods, Since: request.Since, Cause: cause}); err != nil {
		return err
	}
	return durable.Remove(filepath.Join(dir, restartFile))
}

// addExpiredRestart must be called with the lock.
func addExpiredRestart(dir string, expired ExpiredRestart) error {
	if earlier := ReadExpiredRestart(dir); earlier != nil {
		expired.Pods = mergePods(earlier.Pods, expired.Pods)
	}
	remaining := &expired
	if pending := ReadRestartRequest(dir); pending != nil && !pending.IsExpired() {
		remaining = expired.without(pending)
	}
	if err := writeRestartFile(dir, expiredRestartFile, remaining); err != nil {
		return fmt.Errorf("record the expired restart request: %w", err)
	}
	return nil
}

// without returns the part that a newer request does not cover, or nil if there is none. The receiver may be nil.
func (e *ExpiredRestart) without(request *RestartRequest) *ExpiredRestart {
	if e == nil || len(request.Pods) == 0 {
		return nil
	}
	if len(e.Pods) == 0 {
		return e
	}
	remaining := *e
	remaining.Pods = slices.DeleteFunc(slices.Clone(e.Pods), func(pod string) bool { return slices.Contains(request.Pods, pod) })
	if len(remaining.Pods) == 0 {
		return nil
	}
	return &remaining
}

func (e ExpiredRestart) subject() string {
	if len(e.Pods) == 0 {
		return "all Pods"
	}
	return strings.Join(e.Pods, ", ")
}

// Advice describes the expiry and its remedy.
func (e ExpiredRestart) Advice() lifecycle.Advice {
	commands := "`perch restart`"
	if len(e.Pods) > 0 {
		commands = "`perch restart --pod " + strings.Join(e.Pods, "` and `perch restart --pod ") + "`"
	}
	return lifecycle.Advice{
		Problem: "the requested restart of " + e.subject() + " has expired, because it could not run within an hour",
		Detail: "it was requested at " + e.Since.UTC().Format("2006-01-02 15:04 MST") + ", and " +
			cmp.Or(e.Cause, "the agent was stopped or busy, or the clock has changed"),
		Fix: "run " + commands + " if it is still needed, or `perch restart --cancel` to dismiss this warning",
	}
}
