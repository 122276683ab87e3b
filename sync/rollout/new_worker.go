package rollout

import (
	"context"
	"errors"
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// A new worker may reach its cluster only through a Pod that perch installs. If that Pod is broken, its kubelet never gets an answer,
// and so terminates no Pod (pkg/kubelet/kubelet.go, deletePod). This file lets a fix replace the Pod anyway. Such a worker has
// no workloads yet.

// isAwaitingCluster returns the value of state.State.IsAwaitingCluster for a change that begins.
func (r *Rollout) isAwaitingCluster(p *plan) bool {
	isFirstInstallation := p.kind == state.KindBootstrap && r.preflight.settings.UsesSlots && !r.store.WasReset()
	return (isFirstInstallation || r.store.State().IsAwaitingCluster) && p.isForWorker()
}

func (p *plan) isForWorker() bool {
	return manifestset.IsWorker(slices.Concat(p.inPlace, p.next.Manifests))
}

// findOutdatedPods returns the Pods that an installation replaces or removes on a worker that awaits its cluster.
func (ins *installer) findOutdatedPods(in installation) render.Manifests {
	if !ins.store.State().IsAwaitingCluster || in.hasTimedOut {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(in.leftover), func(m render.Manifest) bool { return manifestset.Contains(in.set, m) })
}

// checkNewKubelet returns health.ErrKubeletInitializing if the kubelet would keep outdated Pods running.
func (ins *installer) checkNewKubelet(ctx context.Context, in installation) error {
	if len(ins.findOutdatedPods(in)) > 0 && errors.Is(ins.checkObservable(ctx, in.FromManifests), health.ErrKubeletInitializing) {
		return health.ErrKubeletInitializing
	}
	return nil
}

// stopOutdatedPods follows a restart of the kubelet, which then starts the new Pods, but has forgotten the old ones.
func (ins *installer) stopOutdatedPods(ctx context.Context, in installation) (err error) {
	for _, manifest := range ins.findOutdatedPods(in) {
		err = errors.Join(err, ins.node.StopPod(ctx, manifest))
	}
	return err
}
