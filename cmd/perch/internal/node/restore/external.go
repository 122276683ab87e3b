package restore

import (
	"context"
	"errors"
	"fmt"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/etcd"
)

// This file recovers a cluster whose etcd has its own hosts. Each machine gets only the files of its own backup, and the hosts then
// restore one snapshot.

// holdAdvice is needed because the API servers and their agents keep running during a restore on etcd hosts.
const holdAdvice = "run `perch hold --reason restore` on each control-plane node that is up, because a restore rewinds the fleet's pauses and blocks"

func (r *Runner) isEtcdHost() bool {
	all, _, _ := r.listManifests() // The restore reports the error.
	return controlplane.IsEtcdHost(all.ListPods())
}

// installOnlyFiles prepares a new machine for the snapshot of another backup, or starts a control plane whose etcd is external.
func (r *Runner) installOnlyFiles(ctx context.Context) error {
	if !r.isNewMachine() && !r.hasAbandonedInstallation() {
		return operator.Refuse("--files-only is for a new machine, but this one already has etcd or an API server; nothing was changed")
	}
	if err := r.installFiles(ctx); err != nil || r.Operator.IsDryRun {
		return err
	}
	if _, _, err := r.listManifests(); err == nil {
		r.Operator.Reportf("The files are in place, and etcd is not started. Once all members have theirs, run `perch etcd restore BACKUP` on one of them.")
	}
	return nil
}

// startWithExternalEtcd starts the parked control plane, provided that etcd has the cluster's data. With an empty etcd, the kubelets
// of the workers would stop all their Pods.
func (r *Runner) startWithExternalEtcd(ctx context.Context, manifests render.Manifests, backup archive.Description) error {
	status, err := r.machine.Backups.Etcd.NodeStatus(ctx, manifests, r.machine.Backups.Volumes)
	switch {
	case err != nil:
	case !status.HasQuorum:
		err = errors.New("etcd has no quorum")
	case status.Source().Revision < min(backup.Etcd.Revision, etcd.MinRevisionBump): // Every restore raises the revision by that much.
		err = fmt.Errorf("etcd is at revision %d, and the backup at %d", status.Source().Revision, backup.Etcd.Revision)
	}
	if err != nil {
		return fmt.Errorf("the files are in place, but the control plane is not started: %w; restore etcd first, and run this command again", err)
	}
	c := r.machine.Config
	if err := (control.Node{Dir: c.State.Dir, HoldFile: c.HoldFile, Operator: control.CurrentUser()}).HoldAfterRestore(); err != nil {
		return err
	}
	for _, isServer := range []bool{false, true} { // The manifest of the API server marks the installation as complete.
		for _, m := range manifests {
			if controlplane.HasComponent(m.Pod, controlplane.APIServer) != isServer {
				continue
			}
			if err := r.dir.Unpark(m.File); err != nil {
				return err
			}
		}
	}
	if _, err := r.awaitAPIServer(ctx, manifests); err != nil {
		return fmt.Errorf("the files are in place, but %w; see `perch status`", err)
	}
	r.printSteps("The API server is ready", []string{
		"Run `systemctl enable kubelet` and `perch setup`.",
		"Run `perch plan` and `perch fleet status`, and repeat any pause that is missing. Then run `perch release`.",
	})
	return nil
}
