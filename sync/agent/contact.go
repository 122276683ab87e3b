package agent

import (
	"context"
	"slices"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// contactWatch follows a new worker until its cluster responds. The worker has started at the newest commit, which may have broken
// the Pod through which it reaches the cluster, and then no rollout slot can be had for the fix.
type contactWatch struct {
	node       Node
	kubeconfig string
	fleet      *fleetLink
	dir        *manifestdir.Dir
	store      *state.Store
	log        logrus.FieldLogger
	warnings   *warningSource
	// hasResponded outlasts a failure to save the state.
	hasResponded bool
}

var awaitingClusterAdvice = lifecycle.Advice{
	Problem: "this worker has not reached its cluster since its first installation",
	Fix:     "join it, or push a fix for the Pod through which it connects; until the cluster responds, it applies commits without a rollout slot",
}

// check asks the cluster if the node still awaits it, and records a response.
func (w *contactWatch) check(ctx context.Context) {
	stored := w.store.State()
	if stored.IsAwaitingCluster && !w.hasResponded && !w.hasContact(ctx) {
		w.warnings.replace(state.NewWarnings(state.WarningCoordination, awaitingClusterAdvice))
		return
	}
	w.warnings.replace()
	if !stored.IsAwaitingCluster {
		return
	}
	w.hasResponded = true
	stored.IsAwaitingCluster = false
	if err := w.store.Save(stored); err != nil {
		w.log.WithError(err).Debug("failed to record that the cluster has responded")
	}
}

// hasContact reports whether the cluster has answered the agent or the kubelet. If only the agent is cut off, the node may run
// workloads, and its proxy needs no fix.
func (w *contactWatch) hasContact(ctx context.Context) bool {
	switch {
	case w.fleet.hasPublished, w.fleet.IsReachable(ctx):
		return true
	case w.node == Unobserved:
		return kubeapi.IsServerAnswering(ctx, w.kubeconfig)
	default:
		return w.node.HasJoined(ctx)
	}
}

// canSkipSlot reports whether a commit may be applied without a rollout slot.
func (w *contactWatch) canSkipSlot(ctx context.Context, commit PollResult) bool {
	if w.check(ctx); w.hasResponded || !w.store.State().IsAwaitingCluster {
		return false
	}
	scan, err := w.dir.Scan()
	return err == nil && manifestset.IsWorker(slices.Concat(scan.Pods(), commit.Revision.Manifests))
}
