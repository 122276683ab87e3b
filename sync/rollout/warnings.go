package rollout

import (
	"context"

	"github.com/perch-gitops/perch/render/podcheck"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/state"
)

// Warnings returns the persistent problems of this node, apart from those of its images. The next argument is the
// newest revision that the node has rendered, and has an empty digest if there is none. Warnings modifies nothing. It is called
// after every poll, so each source of warnings must be cheap.
func (r *Rollout) Warnings(ctx context.Context, next state.Revision) []state.Warning {
	warnings := r.podWarnings(ctx)
	warnings = append(warnings, r.volumes.Warnings(next)...)
	warnings = append(warnings, guardWarnings(next)...)
	warnings = append(warnings, r.kubeletWarnings(ctx, next)...)
	warnings = append(warnings, r.rehearsals.rehearsalWarnings()...)
	warnings = append(warnings, r.starts.warnings()...)
	warnings = append(warnings, clusterchecks.Warnings(r.store.State())...)
	warnings = append(warnings, r.skew.skewWarnings()...)
	warnings = append(warnings, r.repairer.Warnings(next)...)
	warnings = append(warnings, r.edits.warnings()...)
	warnings = append(warnings, r.edits.uidWarnings()...)
	return warnings
}

// kubeletWarnings returns the warnings that depend on the kubelet's version, which is cached. There are none if it is unknown.
func (r *Rollout) kubeletWarnings(ctx context.Context, next state.Revision) []state.Warning {
	version, _ := r.node.KubeletVersion(ctx)
	kubelet := podcheck.Kubelet{Version: version, Features: r.skew.kubelet.FeatureGates}
	return state.NewWarnings(state.WarningVersion, guard.NewerKubeletWarnings(next.Manifests, kubelet)...)
}

// podWarnings returns the warnings that depend on the installed Pods.
func (r *Rollout) podWarnings(ctx context.Context) (warnings []state.Warning) {
	scan, err := r.dir.Scan()
	if err != nil {
		return nil // The sync reports this error.
	}
	if r.cluster.Peers != nil {
		warnings = r.cluster.Peers.Warnings(ctx, scan.Pods().ListPods())
	}
	for _, pod := range scan.Pods().ListPods() {
		if advice := etcd.AdviseOnAccess(pod); advice != nil {
			warnings = append(warnings, state.NewWarnings(state.WarningFiles, *advice)...)
		}
	}
	return warnings
}

// warnBeforeStop does not leave the warnings about a Pod's images and host paths to the next periodic check, which would
// come after the Pod has been stopped.
func (pf *preflight) warnBeforeStop(ctx context.Context, p *plan) error {
	if pods := p.listReplacedPods(); len(pods) > 0 {
		pf.images.CheckNow(ctx, pods)
		p.Caller.WarnBeforeStop(ctx)
	}
	return nil
}
