package agent

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/route"
	"github.com/perch-gitops/perch/sync/state"
)

// This file checks the Pods between changes. It never changes the node, because the cause of a failure may lie elsewhere.

const (
	// podCheckInterval is the shortest time between two checks. The agent wakes up for it only while a Pod has a problem,
	// or was just repaired.
	podCheckInterval = 15 * time.Second
)

// podWatch holds the state of the checks between changes.
type podWatch struct {
	tracker podTracker
	// clock is the clock of the node's facts when the tracker was created. It advances whenever a change ends.
	clock     state.Tick
	checkedAt time.Time
	// since is when the agent began to run between syncs. It is zero if it only syncs once.
	since time.Time
}

// nextPodCheck returns when the agent must wake up to check its Pods, or zero if the next round of tasks is early enough.
func (a *Agent) nextPodCheck() time.Time {
	needsAttention := a.pods.tracker.hasTrouble() || a.Rollout.UpgradeRepairer().HasRecentRepair()
	if a.pods.checkedAt.IsZero() || !needsAttention {
		return time.Time{}
	}
	return a.pods.checkedAt.Add(podCheckInterval)
}

// watchPods checks the Pods, and reports whether a sync must follow to send the news.
func (a *Agent) watchPods(ctx context.Context) bool {
	hasNews := a.checkPods(ctx)
	// Other nodes must not wait for that sync. A node with a regression also has to learn of an operator's retry.
	if stored := a.Store.LastSync(); hasNews || (len(stored.Pods.Failing) > 0 && a.nextFleetReport.IsZero()) {
		a.reportToFleet(ctx)
	}
	return hasNews
}

// checkPods observes the Pods if that is due, and reports whether one has begun to fail or has recovered.
func (a *Agent) checkPods(ctx context.Context) bool {
	stored := a.Store.State()
	previous := a.Store.LastSync().Pods
	if a.ObservePods == nil {
		return a.savePodHealth(previous, state.PodHealth{}) // Health checks may have been turned off.
	}
	if stored.Facts.Clock != a.pods.clock { // The restarts of a change are no crashes.
		a.pods = podWatch{clock: stored.Facts.Clock, since: a.pods.since}
	}
	if time.Since(a.pods.checkedAt) < podCheckInterval || ctx.Err() != nil {
		return false
	}
	a.pods.checkedAt = time.Now()
	if stored.InProgress != nil { // The change has health checks of its own.
		a.pods.tracker = podTracker{}
		return false
	}
	installed, editedFiles, err := a.Rollout.InstalledPods()
	if err != nil {
		return false // The next sync reports the error.
	}
	if len(installed) > 0 {
		observations, err := a.ObservePods(ctx, installed)
		if err != nil {
			a.Log.WithError(err).Debug("failed to check the Pods")
			return false
		}
		a.pods.tracker.observe(installed, observations, time.Now())
	}

	for _, manifest := range installed {
		if slices.Contains(a.drift.volumePods, manifest.String()) {
			editedFiles = append(editedFiles, manifest.File)
		}
	}
	suspicion := suspicion{stored: stored, installed: installed, editedFiles: editedFiles, node: a.Poller.Node.Name}
	next := state.PodHealth{RecoveredAt: previous.RecoveredAt}
	for _, pod := range previous.Failing {
		if suspicion.isHiddenByEdit(pod) {
			next.Failing = append(next.Failing, pod)
		} else {
			next.Failing = append(next.Failing, a.pods.tracker.dropRecovered([]state.FailingPod{pod}, installed, time.Now())...)
		}
	}
	for _, failure := range a.pods.tracker.findNewFailures(next.Failing, installed, time.Now()) {
		failure.Update = suspicion.findUpdate(failure, func(update state.Update) bool { return a.isInSoak(ctx, failure, update) })
		next.Failing = append(next.Failing, failure.FailingPod)
	}
	for i, pod := range next.Failing {
		if pod.LastSeen == 0 || a.pods.tracker.isDisturbed(pod.File) || suspicion.isHiddenByEdit(pod) {
			next.Failing[i].LastSeen = stored.Facts.Clock
		}
	}
	if stored.FindRegression(previous.Failing) != nil && stored.FindRegression(next.Failing) == nil {
		next.RecoveredAt = now()
	}
	isPending := func(health state.PodHealth) bool {
		regression := stored.FindRegression(health.Failing)
		return regression != nil && regression.IsPending
	}
	return a.savePodHealth(previous, next) || isPending(previous) != isPending(next)
}

// isInSoak reports whether the node's group was still soaking an update when a failure began.
func (a *Agent) isInSoak(ctx context.Context, failure newFailure, update state.Update) bool {
	// A later commit that changes nothing here has a soak too, which says nothing about a change from long ago.
	current := a.Status()
	if a.Fleet == nil || current.Place == nil || current.Place.Group.Soak.Duration == 0 || current.Confirmed.Commit != update.Commit {
		return false
	}
	return a.Fleet.WasSoaking(ctx, current, failure.Since)
}

// savePodHealth records the failing Pods, and reports whether one has begun to fail or has recovered.
func (a *Agent) savePodHealth(previous, next state.PodHealth) (hasNews bool) {
	if slices.Equal(previous.Failing, next.Failing) {
		return false
	}
	last := a.Store.LastSync()
	last.Pods = next
	a.Store.SaveLastSync(last) //nolint:errcheck // This process uses the record anyway, and saveRecord reports a lasting error.
	isSamePod := func(a, b state.FailingPod) bool { return a.File == b.File }
	for _, pod := range previous.Failing {
		if !slices.ContainsFunc(next.Failing, func(other state.FailingPod) bool { return isSamePod(pod, other) }) {
			a.Log.WithField("pod", pod.Pod).Info("the Pod is no longer failing")
		}
	}
	return !slices.EqualFunc(previous.Failing, next.Failing, isSamePod)
}

// podWarnings returns a warning for each failing Pod.
func (a *Agent) podWarnings() (warnings []state.Warning) {
	stored := a.Store.State()
	for _, pod := range a.Store.LastSync().Pods.Failing {
		advice := lifecycle.Advice{
			Problem: fmt.Sprintf("Pod %s is failing: %s", pod.Pod, pod.Reason),
			Fix:     "for details, run `crictl ps -a` and `crictl logs CONTAINER` on the node",
		}
		if update := stored.FindSuspectUpdate(pod); update != nil {
			advice.Problem = fmt.Sprintf("Pod %s began to fail after commit %.12s: %s", pod.Pod, update.Commit, pod.Reason)
			advice.Fix = a.adviseOnRegression(*update)
		}
		warnings = append(warnings, state.NewWarnings(state.WarningPod, advice)...)
	}
	return warnings
}

func (a *Agent) adviseOnRegression(update state.Update) string {
	retry := "perch retry"
	if a.Fleet != nil {
		retry += " --fleet --reason …"
	}
	advice := fmt.Sprintf("push a fix or `git revert %.12s`, or run `%s` if that commit is not the cause", update.Commit, retry)
	if newest := a.record.last.Newest; newest != nil && newest.Barrier != "" {
		advice += fmt.Sprintf("; a fix waits behind the barrier %.12s unless that is reverted too: %s", newest.Barrier, route.AdviseCancellation(newest.Barrier))
	}
	return advice
}
