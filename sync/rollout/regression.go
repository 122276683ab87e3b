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
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// regressionRetryInterval is how often a change that waits for a regression to end is checked.
const regressionRetryInterval = 30 * time.Second

// isOperatorRollback reports whether a change leads to a revision that an operator has selected, even if Git has it too.
func isOperatorRollback(t *ledger.Change) bool {
	return t.Source == state.SourceOperator || t.Trigger.Kind == state.TriggerRollback
}

// recordUpdate records a confirmed change as one that later failures count against. None counts against the first revision of
// an empty node, or against one that an operator has selected. previous and owned describe the revision that was confirmed before.
func recordUpdate(t *ledger.Change, stored *state.State, previous *state.Origin, owned state.Ownership, failing []state.FailingPod) {
	if t.Source != state.SourceGit || isOperatorRollback(t) || t.Kind.IsRestore() || len(t.FromManifests) == 0 {
		return
	}
	update := state.Update{Tick: stored.Facts.Clock, Digest: t.To.Digest, Commit: t.To.Commit, ConfirmedAt: state.Now()}
	update.WayBack = newWayBack(t, owned)
	if previous != nil {
		update.Previous = previous.Commit
	}
	for _, manifest := range t.ToManifests {
		if manifestset.Contains(t.FromManifests, manifest) {
			update.Unchanged = append(update.Unchanged, manifest.File)
		}
	}
	for _, file := range slices.Sorted(maps.Keys(t.Baseline)) {
		isSuspect := func(pod state.FailingPod) bool { return pod.File == file && stored.FindSuspectUpdate(pod) != nil }
		if !slices.ContainsFunc(failing, isSuspect) {
			update.Unhealthy = append(update.Unhealthy, file)
		}
	}
	stored.AddUpdate(update, failing)
}

// InstalledPods returns the manifests that perch owns, as they are in the manifest directory, and the files among those of the
// confirmed revision that were edited or removed by hand.
func (r *Rollout) InstalledPods() (installed render.Manifests, editedFiles []string, err error) {
	owned, err := r.ledger.OwnedRevision()
	if err != nil {
		return nil, nil, err
	}
	scan, err := r.dir.Scan()
	installed = scan.Installed(owned.Manifests)
	for _, manifest := range manifestset.Active(scan, owned.Manifests, false) {
		if !manifestset.Contains(installed, manifest) {
			editedFiles = append(editedFiles, manifest.File)
		}
	}
	return installed, editedFiles, err
}

// checkNoRegression delays an update that cannot be undone while a Pod has been failing since an earlier one, on any node.
// Any other change goes ahead, because it may be the fix.
func (pf *preflight) checkNoRegression(ctx context.Context, p *plan) error {
	before := p.inPlace
	if p.encryptingAPIServer != nil {
		before = manifestset.Union(render.Manifests{*p.encryptingAPIServer}, before)
	}
	steps := guard.ListIrreversibleSteps(guard.Change{Before: pf.store.WithVolumes(before), After: p.resultingManifests(), RunningVersions: pf.runningVersions(ctx, p.inPlace)})
	if len(steps) == 0 {
		return nil
	}
	cause := pf.describeRegression(ctx, p)
	if cause == "" {
		return nil
	}
	reason := fmt.Sprintf("commit %s is waiting because it has a step that cannot be undone (%s), and %s", p.next.ShortCommit(), steps[0], cause)
	return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckRegression, Reason: reason, RetryAt: time.Now().Add(regressionRetryInterval)}}
}

// describeRegression returns the regression on this node or another one with its remedy, or an empty string.
func (pf *preflight) describeRegression(ctx context.Context, p *plan) string {
	const remedy = "push a fix without that step or, if that commit is not the cause, run "
	if own := pf.store.State().FindRegression(pf.store.LastSync().Pods.Failing); own != nil {
		return fmt.Sprintf("Pod %s has been failing on this node since commit %.12s; %s`perch retry`", own.Pod, own.Commit, remedy)
	}
	switch other, err := p.Fleet.FindRegression(ctx); {
	case err != nil:
		return fmt.Sprintf("the health of the other nodes could not be read: %v; run `perch sync --alone` to proceed anyway", err)
	case other != "":
		return other + "; " + remedy + "`perch retry --fleet --reason …`"
	}
	return ""
}
