package agent

import (
	"context"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/internal/faults"
)

// pruneFault has a delay, because the container runtime must confirm that no container uses the files.
var pruneFault = faults.Fault{Summary: "the files of unused ConfigMaps and Secrets stay on the node", Fix: "remove the cause", Delay: faults.OutageDelay}

// restoreVolumes restores missing volumes and removes unused ones. It runs at the start of a sync, even on a held or
// degraded node.
func (d *driftKeeper) restoreVolumes(ctx context.Context) {
	d.rollout.Volumes().Restore()
	err := d.rollout.Volumes().Prune(ctx)
	message := normalizeMessage(errorText(err))
	if err != nil && message != d.pruneError {
		d.log.WithError(err).Error("failed to remove the files of unused ConfigMaps and Secrets")
	}
	d.pruneError = message
	d.faults.Record(pruneFault, err)
}

// repairVolumes repairs drift in mounted files, and records the drift that stays. It runs at the end of a sync, so that
// an operator who edits a file and pushes the same fix does not see the edit reverted first. It returns an error if a
// hold prevents a forced repair.
func (d *driftKeeper) repairVolumes(force bool) error {
	var kept []string
	var err error
	d.volumePods = nil
	for _, drift := range d.rollout.Volumes().Repair(force) {
		kept = append(kept, drift.String())
		d.volumePods = append(d.volumePods, drift.Pods...)
		if !slices.Contains(d.volumes, drift.String()) {
			d.log.WithField("drift", drift.String()).Warn("drift in mounted files is left in place because " + drift.KeepReason)
		}
		if force && err == nil {
			err = fmt.Errorf("%s; the edit is left in place because %s", drift, drift.KeepReason)
		}
	}
	d.volumes = kept
	return err
}
