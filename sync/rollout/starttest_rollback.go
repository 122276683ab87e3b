package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file keeps a rollback from stopping a working Pod on a node that can start none. An automatic rollback postpones that
// write. An operator's rollback has not begun yet, so it waits as a commit does. Both restore the broken Pods regardless.

// unreadyMomentTimeout is how long a Pod that a failed start test has saved must stay unhealthy to count as broken.
const unreadyMomentTimeout = time.Minute

// failedStartTestError reports that a working Pod was left in place because the node has not started a container.
type failedStartTestError struct {
	pod     string
	failure state.Delay
}

func (e *failedStartTestError) Error() string {
	return fmt.Sprintf("the manifest of Pod %s was left unchanged, because %s: %s", e.pod, describeFailedStartTest(e.failure), e.failure.Reason)
}

// checkRollbackStartsPods returns a *postponedError if a write of an automatic rollback would stop a working Pod on a node
// that fails its start test. It reports whether it has spent time, after which earlier checks are outdated.
func (ins *installer) checkRollbackStartsPods(ctx context.Context, in installation, change manifestdir.Change) (hasWaited bool, err error) {
	scan, _ := ins.dir.Scan() // Without Pods no start test runs, and the write reports the error.
	installed := scan.Pods()
	if !in.mayStopWorkingPod(change) || !ins.needsRollbackStartTest(in, installed) {
		return false, nil
	}
	failure := ins.store.State().Delays.Find(state.DelayStartTest)
	if !failure.IsNewerThan(startTestWarningDuration) || failure.Pod != "" {
		failure = nil
	}
	// From the second attempt on, only Pods remain that were working when the node failed its start test.
	isWaiting := failure != nil && (in.hasPostponedWrites || !in.IsRestoring())
	// An unhealthy API server may delay the start test, and this write may be its repair; see canRunStartTest.
	pods := manifestset.SelectFiles(installed, []string{change.File, manifestset.FindAPIServerFile(installed)})
	if !isWaiting && (in.unobservableErr != nil || ins.waiter.hasJustSeenUnhealthy(pods)) {
		return false, nil //nolint:nilerr // A Pod that cannot be observed may be broken.
	}
	if ins.hasRestoredPodStarted(ctx, in, installed) {
		ins.recordContainerStart(in)
		return false, nil
	}
	if ins.hasBrokenPod(ctx, pods, isWaiting) {
		return true, context.Cause(ctx)
	}
	if !failure.IsPending() {
		if failure, err = ins.runRollbackStartTest(ctx, in, installed, failure); failure == nil {
			return true, err
		}
	}
	return true, &postponedError{cause: &failedStartTestError{pod: change.Pod(), failure: *failure}}
}

// needsRollbackStartTest reports whether an automatic rollback lacks evidence that a start test could provide.
func (ins *installer) needsRollbackStartTest(in installation, installed render.Manifests) bool {
	// The --alone with which the change began is no decision about a start test that fails later.
	isForced := in.options.Caller.IsAlone() && !in.IsRestoring()
	isWaived := isForced || ins.starts.skipsRollbackStartTest(in.From.Digest)
	return !isWaived && !in.Rollback.HasStartedContainer && len(temppod.ListStartTestPods(installed)) > 0
}

// hasRestoredPodStarted reports whether a Pod that a rollback has written is healthy. A Pod that was updated in place has
// kept its sandbox, and so proves nothing.
func (ins *installer) hasRestoredPodStarted(ctx context.Context, in installation, installed render.Manifests) bool {
	restored := slices.DeleteFunc(slices.Clone(installed), func(m render.Manifest) bool {
		return m.Stamp.Attempt <= in.baseAttempt || m.Stamp.UID != ""
	})
	unhealthy, err := ins.node.UnhealthyPods(ctx, restored)
	return err == nil && len(unhealthy) < len(restored)
}

// hasBrokenPod reports whether one of the Pods is known to be unhealthy. During a long wait, an unready moment is bound to
// occur, so it then looks twice.
func (ins *installer) hasBrokenPod(ctx context.Context, pods render.Manifests, isWaiting bool) bool {
	unhealthy, _ := ins.node.UnhealthyPods(ctx, pods) // Without evidence, a Pod counts as working.
	if isWaiting && len(unhealthy) > 0 {
		ins.waiter.Sleep(ctx, unreadyMomentTimeout)
		return ins.hasBrokenPod(ctx, slices.DeleteFunc(pods, func(m render.Manifest) bool { return unhealthy[m.File] == "" }), false)
	}
	return len(unhealthy) > 0
}

// runRollbackStartTest runs a start test and returns its failure, or nil. If the kubelet is down or the temporary Pod cannot
// be written, the earlier failure stands, which may be nil.
func (ins *installer) runRollbackStartTest(
	ctx context.Context, in installation, installed render.Manifests, earlier *state.Delay,
) (*state.Delay, error) {
	result, err := ins.starts.startTemporaryPod(ctx, installed, "")
	switch {
	case err != nil:
		return nil, err
	case result.IsUntried && !result.IsBusy:
		ins.log.Warn("failed to run a start test: " + result.Failure)
		return earlier, nil
	case result.HasRun:
		ins.recordContainerStart(in)
		return nil, nil
	case result.Failure == "":
		return nil, nil
	}
	failure := state.NewDelay(state.DelayStartTest, result.Failure, startTestRetryInterval)
	if err := ins.store.SaveDelay(state.DelayStartTest, failure); err != nil {
		ins.log.WithError(err).Error("failed to record that a Pod could not start; continuing")
	}
	return failure, nil
}

// recordContainerStart spares a rollback any further start test. The next write of its change stores that.
func (ins *installer) recordContainerStart(in installation) {
	in.Rollback.HasStartedContainer = true
	if failure := ins.store.State().Delays.Find(state.DelayStartTest); failure == nil || failure.Pod != "" {
		return // The failure of one Pod's copy is not disproved.
	}
	if err := ins.store.SaveDelay(state.DelayStartTest, nil); err != nil {
		ins.log.WithError(err).Error("failed to record that a container has started; continuing")
	}
}

// skipsRollbackStartTest reports whether the agent configuration, or the override of `perch rollback`, turns off the start
// test of a rollback to a revision.
func (t *startTester) skipsRollbackStartTest(digest string) bool {
	hold := t.store.Holds().Node
	isOverridden := hold != nil && hold.Revision == digest && guard.HasOverride(hold.Overrides, guard.Rehearsal.Override())
	return t.rehearsals.areSkipped || isOverridden
}

// isRequestedAfter reports whether an operator has repeated `perch rollback` since a failure, probably after a repair.
func (t *startTester) isRequestedAfter(p *plan, failure state.Delay) bool {
	return p.isHeldAtTarget(t.store) && t.store.Holds().Node.Since.After(failure.Time)
}

// formatRollbackWait explains why an operator's rollback is waiting, and how to force it.
func formatRollbackWait(p *plan, cause string) string {
	override := guard.Rehearsal.Override()
	return fmt.Sprintf("the rollback to revision %s is waiting because %s; it stops no working Pod, because that might not return\n%s\n"+
		"to roll back anyway, repeat the command with --override \"%s: %s\"",
		p.next.Short(), cause, lifecycle.RuntimeAdvice, override.Guard, override.Of)
}

// restoreBrokenPods writes the manifests of the broken Pods of an operator's rollback that waits for its start test. The
// kubelet starts them as soon as it can. No change is recorded, because its health check could only fail; until the rollback
// begins, they are like a manual repair on a held node.
func (r *Rollout) restoreBrokenPods(ctx context.Context, p *plan) error {
	// An unfinished change is rolled back meanwhile, which restores the Pods that it has broken.
	if !p.isHeldAtTarget(r.store) || p.replaces != nil {
		return nil
	}
	var errs []error
	for i, change := range p.changes {
		// etcd and the API server need the checks that come after the start test.
		if change.Action != manifestdir.Replace || p.starts.brokenPods.Of(change.File) == nil || manifestset.RunsServer(*change.Old) {
			continue
		}
		needsEarlierWrite := slices.ContainsFunc(p.changes[:i], func(earlier manifestdir.Change) bool { return isPrerequisite(earlier, change) })
		if !needsEarlierWrite {
			errs = append(errs, r.restoreBrokenPod(ctx, p, change))
		}
	}
	return errors.Join(errs...)
}

func (r *Rollout) restoreBrokenPod(ctx context.Context, p *plan, change manifestdir.Change) error {
	// The Pod may have recovered during the start test, or an operator may have held it.
	unhealthy, _ := r.node.UnhealthyPods(ctx, render.Manifests{*change.Old}) // Without evidence, a Pod counts as working.
	if unhealthy[change.File] == "" || runChecks(ctx, p, r.preflight.operatorChecks()) != nil {
		return nil //nolint:nilerr // The Pod stays as it is, and the rollback reports its own wait.
	}
	scan, scanErr := r.dir.Scan()
	if err := cmp.Or(scanErr, r.volumes.Write(render.Manifests{*change.New})); err != nil {
		return fmt.Errorf("restore Pod %s: %w", change.Pod(), err)
	}
	attempt, _ := r.ledger.NewAttempt(scan, 1) // A full disk must not prevent the write.
	r.edits.saveBeforeWrite(change)
	if err := replaceUnlessEdited(r.dir, *change.Old, *change.New, attempt); err != nil {
		return fmt.Errorf("restore Pod %s: %w", change.Pod(), err)
	}
	r.log.WithField("pod", change.Pod()).Info("replaced the manifest of this unhealthy Pod; the rest of the rollback is waiting")
	return nil
}
