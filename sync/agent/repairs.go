package agent

import (
	"context"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/rollout/edits"
	"github.com/perch-gitops/perch/sync/state"
)

// This file gives the rollout the two facts by which it recognizes an operator's repair: which confirmed manifests have stopped
// working, and which commits are ahead of the node.

// editPollTimeout is how long the repair of an edit waits for Git, which may have the same change.
const editPollTimeout = 10 * time.Second

// pollBeforeRepair fetches the newest commit if an edit was made while the agent was stopped or held, and so may have been pushed.
func (a *Agent) pollBeforeRepair(ctx context.Context) {
	if !a.drift.mayMissCommit || !a.drift.hasEditedPod || a.Store.Holds().Node != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, editPollTimeout)
	defer cancel()
	commit := a.Poller.Poll(ctx)
	if last := a.Store.LastSync(); last.Refusal == nil || last.Commit != commit.Revision.Commit {
		a.setCommitsAhead(commit)
	}
}

// setCommitsAhead passes on the next step of a poll and the newest commit. After an error, the earlier ones still apply.
func (a *Agent) setCommitsAhead(commit PollResult) {
	if commit.Err == nil {
		newest := state.Revision{Origin: commit.newest, Manifests: commit.newestManifests}
		a.Rollout.Edits().SetAhead(a.Store.State(), commit.Revision, newest)
		a.Rollout.Edits().ForgetReverted(newest.Manifests)
	}
}

// activateKeptEdits restarts the failing Pods whose kept edits the kubelet ignores. With `drift: report`, perch writes to no edit.
func (a *Agent) activateKeptEdits(ctx context.Context) {
	if !a.settings.ReportDrift && ctx.Err() == nil {
		a.Rollout.ActivateKeptEdits(ctx, caller{agent: a, isAlone: func() bool { return false }})
	}
}

// checkDegradedPods observes the Pods of a node whose change has ended with an unhealthy node.
func (p *podWatch) checkDegradedPods(ctx context.Context) {
	installed, _, err := p.rollout.InstalledPods()
	if err != nil || len(installed) == 0 {
		return // The next sync reports the error.
	}
	observations, err := p.node.ObservePods(ctx, installed)
	if err != nil {
		p.log.WithError(err).Debug("failed to check the Pods")
		return
	}
	var tracker podTracker
	tracker.observe(installed, observations, time.Now())
	p.judgeConfirmedManifests(ctx, tracker, installed, func(m render.Manifest) bool { return tracker.isDisturbed(m.File) })
}

// judgeConfirmedManifests records which Pods are unready or crashing, and puts an edit back if its Pod has failed without it.
func (p *podWatch) judgeConfirmedManifests(ctx context.Context, tracker podTracker, installed render.Manifests, hasFailed func(render.Manifest) bool) {
	for _, manifest := range installed {
		history := tracker.histories[manifest.File]
		if history == nil || history.last.IsProbePending {
			continue
		}
		switch hasCrashed := len(history.crashes) > 0 || history.keepsCrashing(); {
		case history.last.Problem != "" && !hasCrashed:
			p.rollout.RecordPodHealth(manifest, edits.Health{IsBroken: true, MayBeStarting: true, Restarts: history.last.Restarts})
		case history.isDisturbed, history.keepsCrashing():
			p.rollout.RecordPodHealth(manifest, edits.Health{IsBroken: true})
		case !hasFailed(manifest): // A failing Pod that is ready keeps its record, unless startWatch finds that it has not crashed.
			p.rollout.RecordPodHealth(manifest, edits.Health{})
		}
		if history.isDisturbed && !history.wasServerDown && hasFailed(manifest) {
			p.rollout.PutEditBack(ctx, manifest)
		}
	}
}

// hasFailed reports whether a Pod is failing, or has crashed without ever being ready.
func (p *podWatch) hasFailed(failing []state.FailingPod, m render.Manifest) bool {
	isFailing := slices.ContainsFunc(failing, func(pod state.FailingPod) bool { return pod.File == m.File && pod.Digest == m.Digest })
	return isFailing || p.tracker.findCrashingPods().Of(m.File) != nil
}
