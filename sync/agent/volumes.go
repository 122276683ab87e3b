package agent

import (
	"context"
	"fmt"
	"slices"
)

// mounted is the agent's state for the directories that Pods mount in place of ConfigMaps and Secrets.
type mounted struct {
	lastError string // the wording of the last error: it is logged once, however long it lasts
}

// lookAfterVolumes restores missing volumes and removes unused ones. It runs at the start of a sync, even on a held or degraded node.
func (a *Agent) lookAfterVolumes(ctx context.Context) {
	a.Rollout.Volumes.ReportDrift = a.ReportDrift
	a.Rollout.RestoreVolumes()
	err := a.Rollout.PruneVolumes(ctx)
	message := wording(text(err))
	if err != nil && message != a.volumes.lastError {
		a.Log.WithError(err).Error("failed to remove the files of unused ConfigMaps and Secrets")
	}
	a.volumes.lastError = message
}

// repairVolumes undoes drift in mounted files, and records the drift that stays. It runs at the end of a sync, so that an operator
// who edits a file and pushes the same fix does not see it undone first. It returns an error if a hold defeats --put-back.
func (a *Agent) repairVolumes(q request) (held error) {
	var kept []string
	for _, drift := range a.Rollout.RepairVolumes(q.putBack) {
		kept = append(kept, drift.String())
		if !slices.Contains(a.drift.volumes, drift.String()) {
			a.Log.WithField("drift", drift.String()).Warn("an edit of mounted files stays, because " + drift.KeptBecause)
		}
		if q.putBack && held == nil {
			held = fmt.Errorf("%s; the edit stays, because %s", drift, drift.KeptBecause)
		}
	}
	a.drift.setVolumes(kept)
	return held
}
