package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file rolls back a confirmed update whose API server keeps crashing. That server is down already, and without it the
// revert may never get a slot. A rollback during an incident with another cause would do harm, so each condition needs evidence.

const (
	// lateExits is the number of exits within state.RegressionWindow that start a rollback.
	lateExits = 3
	// maxEtcdReadGap is the longest time between two reads of etcd that vouch for the exits between them. kubeadm's
	// liveness probe ends an API server after 80 s without etcd, so no outage that causes three exits fits into it.
	maxEtcdReadGap = housekeepingInterval + 30*time.Second
	// maxObservationAge is how long ago the API server may have been seen unready when its rollback begins.
	maxObservationAge = 5 * time.Second
	// pauseQueryTimeout limits how long a cluster that does not respond delays a rollback.
	pauseQueryTimeout = 3 * time.Second
)

// lateWatch decides whether the node's last update is rolled back for its API server.
type lateWatch struct {
	rollout *rollout.Rollout
	fleet   *fleetLink
	store   *state.Store
	// startClock is the clock of the node's facts when the agent started.
	startClock state.Tick

	// hasWorked is true once this agent has confirmed an update, or has seen the API server work.
	hasWorked bool
	exits     exitCounter
	// isPaused is the last answer of the cluster. It is false while the node does not ask.
	isPaused bool
	// next is the rollback, which must begin if isDue is true.
	next  rollout.LateRollback
	isDue bool
}

// rollBackIfDue begins the rollback for which the last check has found all conditions, if they still hold.
func (p *podWatch) rollBackIfDue(ctx context.Context) {
	if p.late.isDue && time.Since(p.checkedAt) > maxObservationAge {
		p.checkedAt = time.Time{}
		p.check(ctx)
	}
	if !p.late.isDue || ctx.Err() != nil {
		return
	}
	p.late.isDue = false
	if err := p.rollout.BeginLateRollback(p.late.next); err != nil {
		p.log.WithError(err).Warn("not rolling back for the API server; the next check decides again")
	}
}

// check follows each observation of the Pods. It sets isDue, or the NoRollback of the API server among the failing Pods.
func (w *lateWatch) check(ctx context.Context, tracker podTracker, s suspicion, failing []state.FailingPod) {
	file := manifestset.FindAPIServerFile(s.installed)
	history := tracker.histories[file]
	if history == nil {
		return
	}
	i := slices.IndexFunc(failing, func(pod state.FailingPod) bool { return pod.File == file })
	w.collectEvidence(ctx, s.stored, history, i >= 0)
	if i < 0 {
		return
	}
	failing[i].NoRollback = ""
	if err := w.checkConditions(s, failing[i], history.last); err != nil {
		failing[i].NoRollback = "perch has not rolled back, because " + err.Error()
		return
	}
	w.next.Pod = failing[i]
	w.isDue = true
}

// collectEvidence watches the API server and its etcd, as long as the last update could be rolled back for it.
func (w *lateWatch) collectEvidence(ctx context.Context, stored state.State, server *podHistory, isFailing bool) {
	update := stored.CurrentUpdate()
	if update == nil || update.WayBack == nil || slices.Contains(update.Unchanged, server.last.Manifest.File) {
		return
	}
	w.hasWorked = w.hasWorked || update.Tick > w.startClock || (!isFailing && server.isWorking())
	hasTrouble := isFailing || server.isDisturbed || len(server.crashes) > 0
	if !hasTrouble {
		w.next.WaitingDigest = ptr.Deref(w.store.LastSync().Desired, state.Origin{}).Digest
	}
	if !w.hasWorked || (!hasTrouble && time.Since(update.ConfirmedAt) > state.RegressionWindow) {
		w.isPaused = false
		return
	}
	if hasRead := w.rollout.CanReadEtcd(ctx, server.last.Manifest); ctx.Err() == nil {
		w.exits.countExits(server.last, hasRead, time.Now())
	}
	w.readPause(ctx)
}

// isWorking reports whether the API server is ready, and has either never exited or stayed ready for steadyTime.
func (h *podHistory) isWorking() bool {
	hasNeverExited := h.last.ServerExits != nil && *h.last.ServerExits == 0
	return !h.steadySince.IsZero() && (hasNeverExited || time.Since(h.steadySince) >= steadyTime)
}

// readPause asks the cluster for a pause at each check, because it may not respond again after the first exit.
func (w *lateWatch) readPause(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, pauseQueryTimeout)
	defer cancel()
	if isPaused, err := w.fleet.IsPaused(ctx, w.readPlacement().Group.Name); err == nil {
		w.isPaused = isPaused
	}
}

func (w *lateWatch) readPlacement() state.Placement {
	return ptr.Deref(state.ReadPlacement(w.store.Dir()), state.Placement{})
}

// checkConditions returns nil if a failing API server needs a rollback, and otherwise the first missing condition. The lasting
// ones come first, and the last two share a text, because each new text is sent as a notification.
func (w *lateWatch) checkConditions(s suspicion, pod state.FailingPod, last health.PodObservation) error {
	if err := w.rollout.CheckLateRollback(pod); err != nil {
		return err
	}
	switch {
	case len(s.editedFiles) > 0:
		return errors.New("a mounted file on the node differs from the commit")
	case !w.hasWorked:
		return errors.New("the failure may have begun before the agent started")
	case w.isPaused, w.readPlacement().Group.Pause:
		return errors.New("the rollout is paused")
	case len(w.exits.times) < lateExits && time.Since(w.exits.failedAt) < crashWindow:
		return errors.New("etcd has failed a read, so its outage may be the cause")
	case len(w.exits.times) < lateExits, last.Problem == "":
		return fmt.Errorf("it waits until the API server is down after %d exits with a working etcd", lateExits)
	}
	return nil
}

// forgetExits is called after each change, whose restarts are no crashes.
func (w *lateWatch) forgetExits() {
	w.exits = exitCounter{}
	w.next = rollout.LateRollback{}
}

// exitCounter counts the exits of an API server that lie between two successful reads of its etcd. It performs no I/O.
type exitCounter struct {
	// times holds when each exit within state.RegressionWindow was noticed.
	times []time.Time
	// last is the previous observation, which etcd has vouched for at readAt. readAt is zero if there is none.
	last   health.PodObservation
	readAt time.Time
	// failedAt is when a read last failed.
	failedAt time.Time
}

// countExits records an observation of the API server, and the result of the read that has followed it.
func (c *exitCounter) countExits(server health.PodObservation, hasRead bool, now time.Time) {
	if !hasRead {
		*c = exitCounter{failedAt: now}
		return
	}
	if server.ServerExits == nil {
		return
	}
	isSameSandbox := c.last.StartedAt.Equal(server.StartedAt)
	if isSameSandbox && now.Sub(c.readAt) <= maxEtcdReadGap {
		exits := min(max(*server.ServerExits-*c.last.ServerExits, 0), lateExits)
		c.times = append(c.times, slices.Repeat([]time.Time{now}, int(exits))...)
	}
	c.times = slices.DeleteFunc(c.times, func(exit time.Time) bool { return now.Sub(exit) > state.RegressionWindow })
	c.last = server
	c.readAt = now
}
