package rollout

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/state"
)

// This file decides how long a change waits between two writes. Whatever it skips, every Pod must stay healthy for the soak
// time in a later check before the revision is confirmed.

// waitAfterWrite returns nil once the first of the pending changes may follow a change that has just been written.
func (c *healthChecker) waitAfterWrite(ctx context.Context, written manifestdir.Change, pending []manifestdir.Change) error {
	if len(pending) > 0 && canRestartTogether(written, pending[0]) {
		return context.Cause(ctx)
	}
	return c.waitForWave(ctx, waveCheck{wave: written.Wave(), changed: []string{written.File}, pending: pending, skipsSoak: !needsSoak(written, pending)})
}

// canRestartTogether reports whether a change may start before the Pod of the previous one is healthy. The controller
// manager and the scheduler do not depend on each other, and both pause whenever their API server restarts.
func canRestartTogether(written, next manifestdir.Change) bool {
	areClients := replacesOnlyAPIClient(written) && replacesOnlyAPIClient(next)
	return areClients && written.Wave() == next.Wave() && !isPrerequisite(written, next)
}

// needsSoak reports whether a Pod must stay healthy for the soak time before the change continues, rather than only become
// healthy. Such a soak protects the next Pod from a needless restart. The clients of an API server gain nothing from it,
// because they exit if that server fails. An etcd soaks before any other write, because a rollback keeps it from then on.
// After the last write, one soak covers all Pods.
func needsSoak(written manifestdir.Change, pending []manifestdir.Change) bool {
	switch {
	case len(pending) == 0:
		return false
	case isEtcdChange(written):
		return true
	default:
		return !isAPIServerStop(written) || !replacesOnlyAPIClient(pending[0])
	}
}

// isRepairPending reports whether a rollback has yet to restore a Pod that may be broken, so that a soak would only prolong an outage.
// An automatic rollback would ignore the result anyway.
func (in installation) isRepairPending(pending []manifestdir.Change) bool {
	goesBack := in.Kind == state.KindRollback || in.Kind == state.KindRevert
	wasBroken := func(change manifestdir.Change) bool { return in.Baseline[change.File] != "" }
	return in.IsRollingBack() || (goesBack && slices.ContainsFunc(pending, wasBroken))
}

func replacesOnlyAPIClient(change manifestdir.Change) bool {
	return change.ReplacesAPIClient() && !isAPIServerStop(change) && !isEtcdChange(change)
}

// maxProbeDelay limits how much a readiness probe extends the soak, so that it cannot delay a fix for an hour.
const maxProbeDelay = 5 * time.Minute

// longestProbeDelay returns how long the kubelet may take to notice that a change has broken a Pod that it does not restart.
// Such a Pod may be an operator's own check of the control plane. It stays ready until its readiness probe has failed often
// enough (doProbe in pkg/kubelet/prober/worker.go; the defaults are from SetDefaults_Probe in pkg/apis/core/v1).
func longestProbeDelay(t *ledger.Change, running render.Manifests) time.Duration {
	if !t.HasRollbackTarget() {
		return 0
	}
	var longestSeconds int64
	for _, manifest := range running {
		isWritten := manifest.Stamp.Attempt > t.Attempt
		mayBeOwnCheck := !isWritten && len(controlplane.Detect(manifest.Pod)) == 0
		for _, container := range controlplane.LongRunningContainers(manifest.Pod.Spec) {
			// After an update in place, the kubelet can report the new container as ready until its startup probe is first due
			// (isContainerStarted in pkg/kubelet/prober/prober_manager.go).
			if probe := container.StartupProbe; probe != nil && isWritten && manifest.Stamp.UID != "" {
				longestSeconds = max(longestSeconds, int64(cmp.Or(probe.PeriodSeconds, 10))+1)
			}
			if probe := container.ReadinessProbe; probe != nil && mayBeOwnCheck {
				timeout := int64(cmp.Or(probe.TimeoutSeconds, 1))
				period := max(int64(cmp.Or(probe.PeriodSeconds, 10)), timeout)
				longestSeconds = max(longestSeconds, period*int64(cmp.Or(probe.FailureThreshold, 3))+timeout)
			}
		}
	}
	return time.Duration(min(longestSeconds, int64(maxProbeDelay/time.Second))) * time.Second
}
