package agent

import (
	"context"
	"fmt"
	"slices"
)

// restoreVolumes restores missing volumes and removes unused ones. It runs at the start of a sync, even on a held or
// degraded node.
func (a *Agent) restoreVolumes(ctx context.Context) {
	a.Rollout.Volumes.ReportDrift = a.ReportDrift
	a.Rollout.VolumeManager().RestoreVolumes()
	err := a.Rollout.VolumeManager().PruneVolumes(ctx)
	message := normalizeMessage(errorText(err))
	if err != nil && message != a.logged.pruneError {
		a.Log.WithError(err).Error("failed to remove the files of unused ConfigMaps and Secrets")
	}
	a.logged.pruneError = message
}

// repairVolumes repairs drift in mounted files, and records the drift that stays. It runs at the end of a sync, so that
// an operator who edits a file and pushes the same fix does not see the edit reverted first. It returns an error if a
// hold prevents a forced repair.
func (a *Agent) repairVolumes(force bool) error {
	var kept []string
	var err error
	a.drift.volumePods = nil
	for _, drift := range a.Rollout.VolumeManager().RepairVolumes(force) {
		kept = append(kept, drift.String())
		a.drift.volumePods = append(a.drift.volumePods, drift.Pods...)
		if !slices.Contains(a.drift.volumes, drift.String()) {
			a.Log.WithField("drift", drift.String()).Warn("drift in mounted files is left in place because " + drift.KeepReason)
		}
		if force && err == nil {
			err = fmt.Errorf("%s; the edit is left in place because %s", drift, drift.KeepReason)
		}
	}
	a.drift.volumes = kept
	return err
}
