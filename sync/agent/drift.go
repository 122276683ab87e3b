package agent

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/rollout/upgraderepair"
)

// Another tool may keep changing a manifest, and each repair restarts the Pod. The first repair therefore starts
// immediately, and further ones back off.
const (
	initialRepairBackoff    = 5 * time.Second
	maxRepairBackoff        = 10 * time.Minute
	repairBackoffResetDelay = time.Hour
)

// driftKeeper tracks manual edits of manifests and mounted files, and decides when they are repaired.
type driftKeeper struct {
	faults         *faults.Set
	rollout        *rollout.Rollout
	log            logrus.FieldLogger
	isOnlyReported bool

	pruneError string            // pruneError is the last error of a prune that was logged.
	manifests  []string          // manifests describes each difference from the confirmed revision.
	volumes    []string          // volumes describes each edited volume that is left in place.
	volumePods []string          // volumePods lists the Pods that mount those volumes.
	unmanaged  map[string]string // unmanaged describes the files that perch does not own. It is nil before the first scan.

	// missing holds the confirmed manifests whose files are gone or invalid.
	missing render.Manifests
	// hasEditedPod is true if the drift includes an edit that is not kept.
	hasEditedPod bool
	// mayMissCommit is true if the agent has just started, or if the last reconciliation has ended with a hold.
	mayMissCommit bool

	nextRepair time.Time
	checkedAt  time.Time // checkedAt is the start of the last reconciliation.
	backoff    *backoff.ExponentialBackOff
}

// all returns the drift in manifests and volumes, as the status shows it.
func (d *driftKeeper) all() []string { return slices.Concat(d.manifests, d.volumes) }

func (d *driftKeeper) isRepairDue() bool { return len(d.all()) > 0 && time.Now().After(d.nextRepair) }

// repairBackoffEnd returns when a repair that is waiting for its backoff becomes due, or zero if there is none.
func (d *driftKeeper) repairBackoffEnd() time.Time {
	if !d.isOnlyReported && len(d.manifests) > 0 && d.nextRepair.After(d.checkedAt) {
		return d.nextRepair
	}
	return time.Time{}
}

// reconcileDrift repairs drift between two syncs. If the repair is superseded, the event that caused that also triggers
// the next reconciliation.
func (a *Agent) reconcileDrift(ctx context.Context) Result {
	repairCtx, supersede := a.Requests.withCancel(ctx)
	defer supersede(nil)
	result := a.repairDrift(repairCtx, &request{trigger: TriggerDrift, supersede: supersede})
	if result.isSuperseded() {
		result.Outcome = lifecycle.Interrupted
	}
	a.recordDriftRepair(ctx, result)
	if result.Outcome == lifecycle.Degraded { // The edit may have to be put back.
		a.pods.checkedAt = time.Time{}
		a.pods.check(ctx)
	}
	return result
}

// repairDrift repairs the mounted files and the manifests.
func (a *Agent) repairDrift(ctx context.Context, req *request) Result {
	a.Rollout.RemoveRehearsalLeftovers()
	a.drift.restoreVolumes(ctx)
	a.Rollout.Repairer().Repair()
	a.drift.repairVolumes(false) //nolint:errcheck // Only a forced repair can fail.
	result := a.repairManifests(ctx, req)
	a.activateKeptEdits(ctx)
	return result
}

// fallBackToConfirmed repairs drift in a sync whose commit is unusable. It returns that failure if there is nothing to
// repair.
func (a *Agent) fallBackToConfirmed(ctx context.Context, req *request, failure Result) Result {
	repair := a.repairManifests(ctx, req)
	if repair.Outcome == lifecycle.Unchanged {
		return failure
	}
	return Result{Outcome: repair.Outcome, Err: errors.Join(failure.Err, repair.Err)}
}

// repairManifests restores the manifests of the confirmed revision, unless drift is to be left in place.
func (a *Agent) repairManifests(ctx context.Context, req *request) Result {
	a.drift.detect(ctx)
	if len(a.drift.manifests) == 0 || a.drift.shouldLeave(req) {
		return unchanged
	}
	if req.trigger == TriggerDrift && !req.isPolling {
		a.pollBeforeRepair(ctx)
	}
	result := a.runChange(ctx, req, func() (lifecycle.Outcome, error) { return a.Rollout.RepairDrift(ctx, a.rolloutOptions(req, nil)) })
	a.logged.repair.logResult(ctx, a.Log, result)
	a.drift.recordRepairAttempt(ctx, result)
	return result
}

// detect scans the manifest directory, and logs edits that were not there at the last scan.
func (d *driftKeeper) detect(ctx context.Context) {
	found, err := d.rollout.DetectDrift(ctx)
	if err != nil {
		return // The next change reports the error.
	}
	d.logUnmanagedFiles(found.Unmanaged)
	for _, change := range found.Changes {
		switch {
		case slices.Contains(d.manifests, change):
		case slices.Contains(found.Versions, change):
			d.log.WithField("drift", change).Warn("a control-plane version was changed outside of perch, and the node keeps it; " + upgraderepair.Advice)
		case slices.Contains(found.Kept, change): // The warning is logged.
		default:
			d.log.WithField("drift", change).Warn("detected drift in a manifest")
		}
	}
	if len(found.Changes) == 0 && len(d.manifests) > 0 {
		d.log.Info("the manifests match the confirmed revision again")
	}
	d.manifests = found.Changes
	d.missing = found.Missing
	d.hasEditedPod = found.HasEditedPod
}

// needsRepair reports whether a manifest should be repaired during a request to Git of the given age. An edit waits a little,
// because it may have been pushed.
func (d *driftKeeper) needsRepair(ctx context.Context, req *request, age time.Duration) bool {
	switch d.detect(ctx); {
	case d.shouldLeave(req):
		return false
	case d.hasEditedPod:
		return age >= editPollTimeout
	default:
		return len(d.missing) > 0
	}
}

// shouldLeave reports whether drift stays in place, because of the backoff or because it is only reported.
func (d *driftKeeper) shouldLeave(req *request) bool {
	return !req.forceRepair && (d.isOnlyReported || time.Now().Before(d.nextRepair))
}

// recordRepairAttempt extends the backoff after a change that started while the manifests had drifted.
func (d *driftKeeper) recordRepairAttempt(ctx context.Context, result Result) {
	if len(d.manifests) == 0 || !result.hasChangedNode() {
		return
	}
	d.manifests = nil
	d.missing = nil
	if remaining, err := d.rollout.DetectDrift(ctx); err == nil {
		d.manifests = slices.Concat(remaining.Versions, remaining.Kept)
		d.missing = remaining.Missing
	}
	if d.backoff == nil || time.Since(d.nextRepair) > repairBackoffResetDelay {
		d.backoff = &backoff.ExponentialBackOff{InitialInterval: initialRepairBackoff, MaxInterval: maxRepairBackoff, Multiplier: 2}
	}
	d.nextRepair = time.Now().Add(d.backoff.NextBackOff())
}

// logUnmanagedFiles logs the unmanaged files that have appeared since the last scan.
func (d *driftKeeper) logUnmanagedFiles(current map[string]string) {
	for _, file := range slices.Sorted(maps.Keys(current)) {
		if d.unmanaged != nil && d.unmanaged[file] != current[file] {
			d.log.WithField("file", file).Warnf("ignoring an unmanaged file in staticPodPath: it %s", current[file])
		}
	}
	d.unmanaged = current
}
