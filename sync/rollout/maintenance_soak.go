package rollout

import (
	"context"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file decides how long a node soaks after a maintenance. If only the kubelet is new, no Pod has started and nothing can be
// rolled back. The soak then tests the kubelet's version, which one node can do for the others.

// keptPodsSoak covers two rounds of the housekeeping in which a new kubelet kills the containers that it does not recognize
// (housekeepingPeriod in pkg/kubelet/kubelet.go).
const keptPodsSoak = 5 * time.Second

// KubeletCheck reports whether a version of the kubelet is known to work on other nodes.
type KubeletCheck func(ctx context.Context, version string) bool

// soakAfterMaintenance returns nil once the Pods that were healthy before a maintenance have stayed healthy for long enough.
func (r *Rollout) soakAfterMaintenance(ctx context.Context, maintenance *state.Maintenance, installed render.Manifests, isKubeletProven KubeletCheck) error {
	want := health.DesiredState{Running: manifestset.SelectFiles(installed, maintenance.HealthyFiles), Timeout: recoveryTimeout}
	if version, isOnlyChange := r.findNewKubelet(ctx, *maintenance, installed); isOnlyChange && isKubeletProven(ctx, version) {
		r.log.WithField("version", version).Info("soaking only briefly, because all Pods were kept, and this kubelet works on another node")
		want.ShortSoak = keptPodsSoak
	}
	err := r.waiter.waitForHealth(ctx, want)
	if err == nil && want.ShortSoak > 0 {
		// The health check does not notice a restart from before its first healthy observation.
		if _, isOnlyChange := r.findNewKubelet(ctx, *maintenance, installed); !isOnlyChange {
			want.ShortSoak = 0
			err = r.waiter.waitForHealth(ctx, want)
		}
	}
	if err != nil {
		maintenance.Before = nil
	}
	return err
}

// findNewKubelet returns the version of the kubelet, and reports whether that is known to be all that a maintenance has changed.
// A restart with the same version does not count, because it may have loaded settings that no other node has tried.
func (r *Rollout) findNewKubelet(ctx context.Context, maintenance state.Maintenance, installed render.Manifests) (version string, isOnlyChange bool) {
	before := maintenance.Before
	if before == nil || len(maintenance.UnkeptPods) > 0 {
		return "", false
	}
	current := r.readPrograms(ctx, installed)
	if current == nil {
		return "", false
	}
	return current.KubeletVersion, current.KubeletVersion != before.KubeletVersion && slices.Equal(current.Containers, before.Containers)
}

// findProgramsBefore returns state.Maintenance.Before. A repeated hold keeps that of the first one, because a container may have
// restarted in between.
func (r *Rollout) findProgramsBefore(ctx context.Context, installed render.Manifests) *state.NodePrograms {
	if previous := r.store.Holds().Maintenance; previous != nil {
		return previous.Before
	}
	return r.readPrograms(ctx, installed)
}

// readPrograms returns what runs on the node, or nil if that is unknown.
func (r *Rollout) readPrograms(ctx context.Context, installed render.Manifests) *state.NodePrograms {
	version, err := r.node.KubeletVersion(ctx)
	if err != nil || version == "" {
		return nil
	}
	containers, err := r.node.ListContainerIDs(ctx, installed)
	if err != nil || len(containers) == 0 {
		return nil
	}
	return &state.NodePrograms{KubeletVersion: version, Containers: containers}
}
