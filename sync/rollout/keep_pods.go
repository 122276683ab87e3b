package rollout

import (
	"context"
	"errors"
	"fmt"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// A kubelet derives the UID of a static Pod from a hash that changes between versions (applyDefaults in
// pkg/kubelet/config/common.go). A new kubelet therefore takes the running containers for orphans, and kills them with a grace
// period of one second (HandlePodCleanups in pkg/kubelet/kubelet_pods.go). It keeps a Pod whose manifest states the UID.

// keepPods writes the UIDs of the running Pods into their manifests. It returns, by Pod, why the others are not kept.
func (r *Rollout) keepPods(ctx context.Context, installed render.Manifests) map[string]string {
	unhealthy, healthErr := r.node.UnhealthyPods(ctx, installed) // The gate may have taken minutes.
	unkept := map[string]string{}
	for _, m := range installed {
		err := r.checkKeepable(m, healthErr == nil && unhealthy[m.File] == "")
		if err == nil && m.Stamp.UID == "" {
			err = r.pinUID(ctx, m)
		}
		if err != nil {
			unkept[m.String()] = err.Error()
			r.log.WithError(err).WithField("pod", m.String()).Warn("a new kubelet may restart this Pod")
		}
	}
	return unkept
}

// checkKeepable excludes every Pod that an operator may be about to edit, because the kubelet ignores edits of a file with a UID.
func (r *Rollout) checkKeepable(m render.Manifest, isHealthy bool) error {
	confirmed := r.edits.loadConfirmed().Of(m.File)
	holds := r.store.Holds()
	isHeldForRepair := holds.Node != nil && !holds.Node.IsMaintenance && !holds.Node.IsRollback()
	_, isHeld := holds.Pods[m.String()]
	switch {
	case confirmed == nil:
		return errors.New("perch does not manage it")
	case confirmed.Digest != m.Digest || (m.Stamp.Digest != "" && m.Stamp.Digest != m.Digest):
		return errors.New("its manifest was edited")
	case isHeldForRepair: // The hold has arrived during the wait at the gate.
		return errors.New("an operator has held the node")
	case isHeld:
		return errors.New("it is held")
	case !isHealthy:
		return errors.New("it is not known to be healthy")
	}
	return nil
}

func (r *Rollout) pinUID(ctx context.Context, m render.Manifest) error {
	if err := r.updater.mirrors.CheckRenewable(); err != nil {
		return fmt.Errorf("its mirror Pod could not be renewed: %w", err)
	}
	uid, err := r.node.UpdatableUID(ctx, m)
	if err != nil {
		return err
	}
	scan, err := r.dir.Scan()
	if err != nil {
		return err
	}
	// An adopted manifest has no attempt, and the next plan would replace a Pod whose stamp has attempt 0.
	attempt, err := r.ledger.NewAttempt(scan, 1)
	if err != nil {
		return err
	}
	r.mirrors.isCurrent = false
	return r.dir.ApplyIf(manifestdir.Change{Action: manifestdir.Replace, File: m.File, Old: &m, New: &m, UID: uid}, attempt, func() error {
		scan, err := r.dir.Scan()
		if found := scan.Pods().Of(m.File); err == nil && (found == nil || found.Digest != m.Digest || found.Stamp != m.Stamp) {
			return errDirectoryChanged
		}
		return err
	})
}
