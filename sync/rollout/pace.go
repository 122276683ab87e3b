package rollout

import (
	"context"

	"github.com/perch-gitops/perch/sync/manifestdir"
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
// because they exit if that server fails. An etcd always soaks, because a rollback may keep it once it counts as healthy.
func needsSoak(written manifestdir.Change, pending []manifestdir.Change) bool {
	switch {
	case isEtcdChange(written):
		return true
	case len(pending) == 0:
		return false
	default:
		return !isAPIServerStop(written) || !replacesOnlyAPIClient(pending[0])
	}
}

func replacesOnlyAPIClient(change manifestdir.Change) bool {
	return change.ReplacesAPIClient() && !isAPIServerStop(change) && !isEtcdChange(change)
}
