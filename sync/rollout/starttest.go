package rollout

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/safeguard"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file keeps a commit, a restart or an operator's rollback from replacing a working Pod on a node that has not just
// started a container. Running Pods do not prove that: they outlive the loss of the pause image, for example, and no
// rollback would bring one back. If no rehearsal has provided the evidence, a start test does; see temppod.NewStartTest.

const (
	// startTestRetryInterval is the pause after a start test that never ran, in which the agent does its other work.
	startTestRetryInterval = 2 * time.Minute
	// startTestWarningDuration outlasts that pause and the next attempt, so the warning stays while a change waits.
	startTestWarningDuration = 15 * time.Minute
)

// checkNodeStartsPods delays a change, without blame, until a container has started on this node.
func (t *startTester) checkNodeStartsPods(ctx context.Context, p *plan) error {
	if p.starts.hasTried || !t.needsStartTest(ctx, p) {
		return nil
	}
	_, err := t.runStartTest(ctx, p, "")
	return err
}

// retryStartTest repeats a start test that never ran. It comes before the slot, so that the wait holds up no other node.
func (t *startTester) retryStartTest(ctx context.Context, p *plan) error {
	failure := p.findStartTestFailure()
	if failure == nil || !t.needsStartTest(ctx, p) {
		return nil
	}
	if failure.IsPending() && !t.isRequestedAfter(p, *failure) {
		return t.newStartTestError(p, *failure)
	}
	suspect := failure.Pod
	if p.omitFromAutomaticRestart(suspect) {
		suspect = "" // The other Pods need to know whether the node is at fault.
	}
	_, err := t.runStartTest(ctx, p, suspect)
	return err
}

// omitFromAutomaticRestart removes a Pod from a restart that nobody watches, so that the other Pods still load their
// renewed certificates. It does nothing, and returns false, unless the restart has both that Pod and others.
func (p *plan) omitFromAutomaticRestart(pod string) bool {
	omitted := selectPods(p.inPlace, []string{pod})
	if p.restart == nil || p.restart.trigger.Kind == state.TriggerRestart || len(omitted) == 0 {
		return false
	}
	remaining := slices.DeleteFunc(slices.Clone(p.changes), func(change manifestdir.Change) bool {
		return change.File == omitted[0].File || endsIndirectly(change, omitted[0])
	})
	if len(remaining) == 0 {
		return false
	}
	p.changes = remaining
	p.restart.files = manifestset.Files(p.writtenManifests())
	return true
}

// findStartTestFailure returns the last failure if it applies to a plan. That of one Pod does not delay another commit,
// which may remove the cause.
func (p *plan) findStartTestFailure() *state.Delay {
	failure := p.starts.delay
	if failure == nil || failure.Pod == "" {
		return failure
	}
	stopsPod := slices.ContainsFunc(p.listReplacedPods(), func(m render.Manifest) bool { return m.String() == failure.Pod })
	if stopsPod && (p.restart != nil || failure.Digest == p.next.Digest) {
		return failure
	}
	return nil
}

// needsStartTest reports whether a change replaces a working Pod, and has no reason to do so without evidence.
func (t *startTester) needsStartTest(ctx context.Context, p *plan) bool {
	if !t.canRunStartTest(ctx, p) {
		return false
	}
	replaced := p.listReplacedPods()
	p.starts.brokenPods = t.listBrokenPods(ctx, p, replaced)
	return len(p.starts.brokenPods) < len(replaced)
}

// canRunStartTest reports whether a change may wait for a start test. The kubelet sends the mirror Pod before it starts a Pod
// (pkg/kubelet, SyncPod), so an unhealthy API server may delay the start test, and the change may be its repair.
func (t *startTester) canRunStartTest(ctx context.Context, p *plan) bool {
	var isTested bool
	switch {
	case p.restart != nil:
		isTested = !t.rehearsals.areSkipped
	case p.isHeldAtTarget(t.store):
		isTested = !t.skipsRollbackStartTest(p.next.Digest)
	default:
		isTested = t.rehearsals.isSubjectToRehearsal(p)
	}
	if !isTested || !p.needs(safeguard.StartTest) || len(temppod.ListStartTestPods(p.inPlace)) == 0 {
		return false
	}
	if t.node.CheckReachable(ctx, p.inPlace) != nil && t.kubelet.checkKubelet(ctx, p) == nil {
		return false // An override has accepted this kubelet, on which no start test could run.
	}
	server := manifestset.SelectFiles(p.inPlace, []string{manifestset.FindAPIServerFile(p.inPlace)})
	return len(t.listBrokenPods(ctx, p, server)) == 0
}

// listReplacedPods returns the installed Pods that a plan stops, unless it starts none.
func (p *plan) listReplacedPods() (pods render.Manifests) {
	if len(p.writtenManifests()) == 0 {
		return nil
	}
	for _, change := range p.changes {
		if change.Action != manifestdir.Add && change.Old != nil {
			pods = append(pods, *change.Old)
		}
	}
	return pods
}

// listBrokenPods returns the Pods that are unhealthy. Once a start test has failed, a Pod must have been failing for a
// while, because an unready moment is bound to occur during a long wait.
func (t *startTester) listBrokenPods(ctx context.Context, p *plan, pods render.Manifests) render.Manifests {
	var unhealthy map[string]string
	if len(pods) > 0 && !p.findStartTestFailure().IsNewerThan(startTestWarningDuration) {
		unhealthy, _ = t.node.UnhealthyPods(ctx, pods) // Without evidence, a Pod counts as working.
	}
	return slices.DeleteFunc(slices.Clone(pods), func(m render.Manifest) bool {
		return unhealthy[m.File] == "" && !isFailing(t.store, m)
	})
}

// runStartTest reports whether a start test has run. If it never did, runStartTest adds that to the verdict, and returns
// the wait.
func (t *startTester) runStartTest(ctx context.Context, p *plan, suspect string) (hasRun bool, err error) {
	result, err := t.startTemporaryPod(ctx, p.inPlace, suspect)
	if err != nil {
		return false, err
	}
	p.starts.hasTried = true
	p.starts.wasBusy = result.IsBusy
	if result.Failure == "" {
		if p.findStartTestFailure() != nil { // The failure of another commit's Pod is not disproved.
			p.starts.delay = nil
		}
		return result.HasRun, nil
	}
	if err := t.kubelet.checkKubelet(ctx, p); err != nil { // A kubelet that has stopped has a better explanation.
		return false, err
	}
	failure := state.NewDelay(state.DelayStartTest, result.Failure, startTestRetryInterval)
	failure.Pod = result.Pod
	if p.restart == nil {
		failure.Digest = p.next.Digest
	} else if p.starts.delay != nil {
		failure.Digest = p.starts.delay.Digest
	}
	p.starts.delay = failure
	return false, t.newStartTestError(p, *failure)
}

// startTemporaryPod runs a start test as a blocking step.
func (t *startTester) startTemporaryPod(ctx context.Context, installed render.Manifests, suspect string) (result rehearsal.StartTest, err error) {
	t.waiter.ReportProgress("checking that this node can start a container")
	t.waiter.RunBlocking(ctx, func() { result, err = t.rehearsals.rehearser.RunStartTest(ctx, installed, suspect) })
	if err == nil && result.Failure == "" && !result.HasRun {
		t.log.Warn("continuing, although no start test could show that this node can start a container")
	}
	return result, err
}

func (t *startTester) newStartTestError(p *plan, failure state.Delay) error {
	cause := describeFailedStartTest(failure) + ": " + failure.Reason
	var reason string
	switch {
	case p.restart != nil:
		reason = fmt.Sprintf("the restart is waiting because %s\n%s; to restart anyway, run `perch restart --alone`",
			cause, lifecycle.RuntimeAdvice)
	case p.isHeldAtTarget(t.store):
		reason = formatRollbackWait(p, cause)
	default:
		override := formatOverrideAdvice("not even a rollback may bring a stopped Pod back; to proceed anyway",
			guard.Rehearsal.OverrideFor(p.next.ContentID))
		reason = fmt.Sprintf("revision %s of commit %s is waiting because %s; nothing was changed\n%s\n%s",
			p.next.Short(), p.next.ShortCommit(), cause, lifecycle.RuntimeAdvice, override)
	}
	wait := state.Wait{Check: lifecycle.CheckRuntime, Reason: reason, RetryAt: failure.RetryAt}
	return &PreflightError{Wait: wait}
}

// describeFailedStartTest describes a failure without its reason.
func describeFailedStartTest(failure state.Delay) string {
	if failure.Pod == "" {
		return "this node could not start a temporary Pod"
	}
	return "this node could not start a copy of the running Pod " + failure.Pod
}

// warnings reports a start test that has recently failed. The reason is left out, because it names a temporary Pod.
func (t *startTester) warnings() []state.Warning {
	failure := t.store.State().Delays.Find(state.DelayStartTest)
	if !failure.IsNewerThan(startTestWarningDuration) {
		return nil
	}
	advice := lifecycle.Advice{Problem: describeFailedStartTest(*failure), Fix: lifecycle.RuntimeAdvice}
	return state.NewWarnings(state.WarningRehearsal, advice)
}
