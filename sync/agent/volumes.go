package agent

import (
	"context"
	"errors"
)

// mounted is what the agent knows of the folders that Pods mount in place of ConfigMaps and Secrets.
type mounted struct {
	left      []string // what somebody has changed in them by hand, and what stays so, a sentence for each folder
	lastError string   // the wording of the last error: it is logged once, however long it lasts
}

// lookAfterVolumes repairs the folders that Pods mount in place of ConfigMaps and Secrets, and removes unused ones. It runs first, even on a held or
// degraded node: a container that starts without its folder runs without its files. Edits by hand stay while the node or a Pod is held, or with
// ReportDrift.
func (a *Agent) lookAfterVolumes(ctx context.Context) {
	holds := a.History.Holds()
	mended, left, err := a.Rollout.MendVolumes(a.ReportDrift || holds.Node != nil || len(holds.Pods) > 0)
	for _, what := range mended {
		a.Log.WithField("drift", what).Warn("somebody has changed files of a ConfigMap or Secret by hand; they are as they were again, and a program that has read them meanwhile has to start again")
	}
	err = errors.Join(err, a.Rollout.PruneVolumes(ctx)) // also if the disk is full: that makes room
	said := wording(text(err))
	if err != nil && said != a.volumes.lastError {
		a.Log.WithError(err).Error("the files that Pods mount in place of ConfigMaps and Secrets cannot be looked after")
	}
	a.volumes = mounted{left, said}
}
