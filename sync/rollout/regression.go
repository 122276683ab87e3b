package rollout

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// regressionRetryInterval is how often a change that waits for a regression to end is checked.
const regressionRetryInterval = 30 * time.Second

// newUpdate returns the record against which later failures count. It returns nil for the first revision of an empty node,
// and for one that an operator has selected.
func (t *transaction) newUpdate(tick state.Tick, previous *state.Origin) *state.Update {
	if t.Source != state.SourceGit || len(t.from) == 0 {
		return nil
	}
	update := &state.Update{Tick: tick, Digest: t.To.Digest, Commit: t.To.Commit, ConfirmedAt: now(), Unhealthy: slices.Sorted(maps.Keys(t.Baseline))}
	if previous != nil {
		update.Previous = previous.Commit
	}
	return update
}

// InstalledPods returns the manifests that perch owns, as they are in the manifest directory.
func (r *Rollout) InstalledPods() (render.Manifests, error) {
	owned, err := r.ledger().ownedRevision()
	if err != nil {
		return nil, err
	}
	scan, err := r.Dir.Scan()
	return scan.Installed(owned.Manifests), err
}

// checkNoRegression delays an update that cannot be undone while a Pod has been failing since an earlier one, on any node.
// Any other change goes ahead, because it may be the fix.
func (r *Rollout) checkNoRegression(ctx context.Context, p *plan) error {
	if p.kind != state.KindUpdate || p.shouldSkipPeers() {
		return nil
	}
	steps := guard.ListIrreversibleSteps(guard.Change{Before: r.Store.WithVolumes(p.inPlace), After: p.resultingManifests(), RunningVersions: r.runningVersions(ctx, p.inPlace)})
	if len(steps) == 0 {
		return nil
	}
	cause := r.describeRegression(ctx, p)
	if cause == "" {
		return nil
	}
	reason := fmt.Sprintf("commit %s is waiting because it has a step that cannot be undone (%s), and %s", p.next.ShortCommit(), steps[0], cause)
	return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckRegression, Reason: reason, RetryAt: time.Now().Add(regressionRetryInterval)}}
}

// describeRegression returns the regression on this node or another one with its remedy, or an empty string.
func (r *Rollout) describeRegression(ctx context.Context, p *plan) string {
	const remedy = "push a fix without that step or, if that commit is not the cause, run "
	if own := r.Store.State().FindRegression(r.Store.LastSync().Pods.Failing); own != nil {
		return fmt.Sprintf("Pod %s has been failing on this node since commit %.12s; %s`perch retry`", own.Pod, own.Commit, remedy)
	}
	if p.FindRegression == nil {
		return ""
	}
	switch other, err := p.FindRegression(ctx); {
	case err != nil:
		return fmt.Sprintf("the health of the other nodes could not be read: %v; run `perch sync --alone` to proceed anyway", err)
	case other != "":
		return other + "; " + remedy + "`perch retry --fleet --reason …`"
	}
	return ""
}
