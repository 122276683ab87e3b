package rollout

import (
	"context"
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file tells whether the node or the manifest is at fault for a container that never ran in its rehearsal.

// judgeUnstarted returns the final results of a commit's rehearsal. It delays the commit if the start test does not run
// either. If the start test runs, a Pod that has failed for its manifest gets a second attempt, and then fails.
func (t *startTester) judgeUnstarted(
	ctx context.Context, p *plan, change rehearsal.Change, results rehearsal.Results,
) (rehearsal.Results, error) {
	p.noteStarts(results)
	isUnstarted := func(result rehearsal.Result) bool { return result.FailedStart != nil }
	if results.Failure() != nil || !slices.ContainsFunc(results, isUnstarted) {
		return results, nil
	}
	suspects := listSuspects(results)
	if len(suspects) == 0 || !t.canRunStartTest(ctx, p) {
		return results, t.checkNodeStartsPods(ctx, p)
	}
	for _, broken := range t.listBrokenPods(ctx, p, selectPods(p.inPlace, suspects)) {
		suspects = slices.DeleteFunc(suspects, func(pod string) bool { return pod == broken.String() })
	}
	for _, suspect := range suspects {
		if hasRun, err := t.runStartTest(ctx, p, suspect); !hasRun {
			return results, err
		}
	}
	var err error
	t.waiter.RunBlocking(ctx, func() { results, err = t.rehearsals.rehearseAgain(ctx, change, results, suspects) })
	return results, err
}

// noteStarts records whether a rehearsal has shown that the node can start a container.
func (p *plan) noteStarts(results rehearsal.Results) {
	p.starts.hasTried = p.starts.hasTried || slices.ContainsFunc(results, func(result rehearsal.Result) bool {
		return result.HasRun || result.Verdict == temppod.Passed
	})
}

// listSuspects returns the namespace/name of each Pod whose manifest may have kept its container from running.
func listSuspects(results rehearsal.Results) (pods []string) {
	for _, result := range results {
		if result.FailedStart.ImplicatesManifest() {
			pods = append(pods, result.Pod)
		}
	}
	return pods
}

func selectPods(set render.Manifests, pods []string) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool { return !slices.Contains(pods, m.String()) })
}

// rehearseAgain repeats a rehearsal after the start tests of the suspects have run, and fails a suspect that still does
// not start. Without suspects, the first results stand.
func (rs *rehearsals) rehearseAgain(
	ctx context.Context, change rehearsal.Change, first rehearsal.Results, suspects []string,
) (rehearsal.Results, error) {
	if len(suspects) == 0 {
		return first, nil
	}
	results, err := rs.runRehearsal(ctx, change)
	for i, result := range results {
		if !result.FailedStart.ImplicatesManifest() || !slices.Contains(suspects, result.Pod) {
			continue
		}
		message := "its container did not start in two attempts, although a current one does: " + result.FailedStart.Reason
		if result.FailedStart.Obstacle == temppod.NoSandbox {
			message = "it leaves the host's network, and got no sandbox in two attempts, although a current Pod does; " +
				"if the network plugin only rejects temporary Pods, as Calico does, override the rehearsal"
		}
		results[i] = rehearsal.Result{Result: temppod.Result{Pod: result.Pod, Verdict: temppod.Failed, Message: message}}
	}
	return results, err
}

// checkRestartedPodsStart runs the start test of each Pod that a restart replaces, unless that Pod has started in the
// rehearsal with the given results.
func (t *startTester) checkRestartedPodsStart(ctx context.Context, p *plan, results rehearsal.Results) error {
	p.noteStarts(results)
	var suspects []string
	for _, result := range results {
		if result.Verdict == temppod.Inconclusive {
			suspects = append(suspects, result.Pod)
		}
	}
	pods := selectPods(temppod.ListStartTestPods(p.listReplacedPods()), suspects)
	if len(pods) == 0 || !t.canRunStartTest(ctx, p) {
		return nil
	}
	hasAnotherStarted := p.starts.hasTried
	for _, m := range pods {
		hasRun, err := t.runStartTest(ctx, p, m.String())
		hasAnotherStarted = hasAnotherStarted || hasRun
		failure := p.findStartTestFailure()
		isOnlyThisPod := hasAnotherStarted && failure != nil && failure.Pod == m.String()
		if err != nil && (!isOnlyThisPod || !p.omitFromAutomaticRestart(m.String())) {
			return err
		}
	}
	return nil
}
