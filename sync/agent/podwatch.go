package agent

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/route"
	"github.com/perch-gitops/perch/sync/state"
)

// A failure between changes is only reported, because its cause may lie elsewhere. late_rollback.go has the one exception.

const (
	// podCheckInterval is the shortest time between two checks. The agent wakes up for it only while a Pod has a problem,
	// or was just repaired.
	podCheckInterval = 15 * time.Second
)

// podWatch checks the Pods between changes.
type podWatch struct {
	node     Node
	nodeName string
	rollout  *rollout.Rollout
	drift    *driftKeeper
	fleet    *fleetLink
	store    *state.Store
	log      logrus.FieldLogger
	warnings *warningSource

	late    *lateWatch
	tracker podTracker
	// clock is the clock of the node's facts when the tracker was created. It advances whenever a change ends.
	clock     state.Tick
	checkedAt time.Time
	// since is when the agent began to run between syncs. It is zero if it only syncs once.
	since time.Time
}

// nextCheck returns when the agent must wake up to check its Pods, or zero if the next round of tasks is early enough.
func (p *podWatch) nextCheck() time.Time {
	needsAttention := p.tracker.hasTrouble() || p.rollout.Repairer().HasRecentRepair()
	if p.checkedAt.IsZero() || !needsAttention {
		return time.Time{}
	}
	return p.checkedAt.Add(podCheckInterval)
}

// watchPods checks the Pods, and reports whether a sync must follow to send the news.
func (a *Agent) watchPods(ctx context.Context) bool {
	hasNews := a.pods.check(ctx)
	if a.pods.late.isDue { // The rollback reports to the fleet without waiting for it.
		return true
	}
	// Other nodes must not wait for that sync. A node with a regression also has to learn of an operator's retry.
	if stored := a.Store.LastSync(); hasNews || (len(stored.Pods.Failing) > 0 && a.fleet.nextReport.IsZero()) {
		a.fleet.report(ctx)
	}
	return hasNews
}

// check observes the Pods if that is due, and reports whether one has started to fail or has recovered.
func (p *podWatch) check(ctx context.Context) bool {
	stored := p.store.State()
	previous := p.store.LastSync().Pods
	if p.node == Unobserved {
		return p.save(previous, state.PodHealth{}) // Health checks may have been turned off.
	}
	if stored.Facts.Clock != p.clock { // The restarts of a change are no crashes.
		p.tracker, p.clock, p.checkedAt = podTracker{}, stored.Facts.Clock, time.Time{}
		p.late.forgetExits()
	}
	if time.Since(p.checkedAt) < podCheckInterval || ctx.Err() != nil {
		return false
	}
	p.checkedAt = time.Now()
	p.late.isDue = false
	if stored.InProgress != nil { // The change has health checks of its own.
		p.tracker = podTracker{}
		if !stored.InProgress.IsActive() {
			p.checkDegradedPods(ctx)
		}
		return false
	}
	installed, editedFiles, err := p.rollout.InstalledPods()
	if err != nil {
		return false // The next sync reports the error.
	}
	if len(installed) > 0 {
		observations, err := p.node.ObservePods(ctx, installed)
		if err != nil {
			p.log.WithError(err).Debug("failed to check the Pods")
			return false
		}
		p.tracker.observe(installed, observations, time.Now())
	}

	for _, manifest := range installed {
		if slices.Contains(p.drift.volumePods, manifest.String()) {
			editedFiles = append(editedFiles, manifest.File)
		}
	}
	suspicion := suspicion{stored: stored, installed: installed, editedFiles: editedFiles, node: p.nodeName}
	next := state.PodHealth{RecoveredAt: previous.RecoveredAt}
	for _, pod := range previous.Failing {
		if suspicion.cannotRecover(pod) {
			next.Failing = append(next.Failing, pod)
		} else {
			next.Failing = append(next.Failing, p.tracker.dropRecovered([]state.FailingPod{pod}, installed, time.Now())...)
		}
	}
	for _, failure := range p.tracker.findNewFailures(next.Failing, installed, time.Now()) {
		confirmedAt := time.Now() // Without an update, a boot explains nothing.
		if current := stored.CurrentUpdate(); current != nil {
			confirmedAt = current.ConfirmedAt
		}
		failure.IsExplained = failure.isExplained(confirmedAt)
		failure.Update = suspicion.findUpdate(failure, func(update state.Update) bool { return p.isInSoak(ctx, failure, update) })
		// A failure that replaces the one from an outage says nothing about the updates from before that outage.
		hadOutageSinceUpdate := func(pod state.FailingPod) bool {
			return pod.IsExplained && pod.File == failure.File && pod.LastSeen >= failure.Update
		}
		if slices.ContainsFunc(previous.Failing, hadOutageSinceUpdate) {
			failure.Update = 0
		}
		next.Failing = append(next.Failing, failure.FailingPod)
	}
	for i, pod := range next.Failing {
		// A commit stays suspect even if etcd has lost its data, because it may delete the data of the other members too.
		next.Failing[i].Fix = ""
		if m := installed.Of(pod.File); m != nil && etcd.MustJoinCluster(m.Pod) {
			next.Failing[i].Fix = etcd.AdviseOnLostData(*m)
		}
		if pod.LastSeen == 0 || p.tracker.isDisturbed(pod.File) || suspicion.cannotRecover(pod) {
			next.Failing[i].LastSeen = stored.Facts.Clock
		}
	}
	p.late.check(ctx, p.tracker, suspicion, next.Failing)
	p.judgeConfirmedManifests(ctx, p.tracker, installed, func(m render.Manifest) bool { return p.hasFailed(next.Failing, m) })
	if err := p.store.RecordSuspects(next.Failing); err != nil {
		p.log.WithError(err).Debug("failed to record a suspect revision; the next check tries again")
	}
	if stored.FindRegression(previous.Failing) != nil && stored.FindRegression(next.Failing) == nil {
		next.RecoveredAt = state.Now()
	}
	isPending := func(health state.PodHealth) bool {
		regression := stored.FindRegression(health.Failing)
		return regression != nil && regression.IsPending
	}
	return p.save(previous, next) || isPending(previous) != isPending(next)
}

// isInSoak reports whether the node's group was still soaking an update when a failure began.
func (p *podWatch) isInSoak(ctx context.Context, failure newFailure, update state.Update) bool {
	// A later commit that changes nothing here has a soak too, which says nothing about a change from long ago.
	current := p.fleet.status()
	if current.Place == nil || current.Place.Group.Soak.Duration == 0 || current.Confirmed.Commit != update.Commit {
		return false
	}
	return p.fleet.WasSoaking(ctx, current, failure.Since)
}

// save records the failing Pods, and reports whether one has started to fail, has recovered, or has another explanation.
func (p *podWatch) save(previous, next state.PodHealth) (hasNews bool) {
	if slices.Equal(previous.Failing, next.Failing) {
		return false
	}
	last := p.store.LastSync()
	last.Pods = next
	p.store.SaveLastSync(last) //nolint:errcheck // This process uses the record anyway, and saveRecord reports a lasting error.
	isSamePod := func(a, b state.FailingPod) bool { return a.File == b.File }
	for _, pod := range previous.Failing {
		if !slices.ContainsFunc(next.Failing, func(other state.FailingPod) bool { return isSamePod(pod, other) }) {
			p.log.WithField("pod", pod.Pod).Info("the Pod is no longer failing")
		}
	}
	return !slices.EqualFunc(previous.Failing, next.Failing, func(a, b state.FailingPod) bool {
		return isSamePod(a, b) && a.NoRollback == b.NoRollback
	})
}

// warn raises a warning for each failing Pod.
func (p *podWatch) warn() {
	var warnings []state.Warning
	stored := p.store.State()
	for _, pod := range p.store.LastSync().Pods.Failing {
		advice := lifecycle.Advice{
			Problem: fmt.Sprintf("Pod %s is failing", pod.Pod),
			Detail:  pod.Reason,
			Fix:     "for details, run `crictl ps -a` and `crictl logs CONTAINER` on the node",
		}
		if update := stored.FindSuspectUpdate(pod); update != nil {
			advice.Problem = fmt.Sprintf("Pod %s began to fail after commit %.12s", pod.Pod, update.Commit)
			advice.Fix = p.adviseOnRegression(*update)
		}
		if pod.NoRollback != "" {
			advice.Detail += "; " + pod.NoRollback
		}
		advice.Fix = cmp.Or(pod.Fix, advice.Fix)
		warnings = append(warnings, state.NewWarnings(state.WarningPod, advice)...)
	}
	p.warnings.replace(warnings)
}

func (p *podWatch) adviseOnRegression(update state.Update) string {
	retry := "perch retry"
	if p.fleet.isEnabled() {
		retry += " --fleet --reason …"
	}
	revert := p.store.State().FindCauses(update).FormatRevert(update.Commit)
	advice := fmt.Sprintf("push a fix or %s, or run `%s` if that commit is not the cause", revert, retry)
	if newest := p.store.LastSync().Newest; newest != nil && newest.Barrier != "" {
		advice += fmt.Sprintf("; a fix waits behind the barrier %.12s unless that is reverted too: %s", newest.Barrier, route.AdviseCancellation(newest.Barrier))
	}
	return advice
}

// undoCrashingRepairs puts back the tool's manifest for each repaired Pod that crashes and has never worked, and reports
// whether there was one.
func (p *podWatch) undoCrashingRepairs(context.Context) (hasUndone bool) {
	if p.drift.isOnlyReported {
		return false
	}
	for _, manifest := range p.tracker.findSteadyPods(p.checkedAt) {
		p.rollout.Repairer().ConfirmRepair(manifest)
	}
	for _, manifest := range p.tracker.findCrashingPods() {
		hasUndone = p.rollout.Repairer().UndoRepair(manifest) || hasUndone
	}
	return hasUndone
}
