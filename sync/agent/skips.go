package agent

import (
	"errors"
	"fmt"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/route"
	"github.com/perch-gitops/perch/sync/state"
)

// This file handles the steps that a node cannot take. Both errors are results of the poll rather than of a preflight check,
// because other nodes take a desired commit beyond a barrier as a vote that its step is finished.

// checkSkips returns a *route.SkipError if the node's next change leaves out an unfinished step, and cannot be undone. A new
// node starts where its cluster is, and a node with a provisional route waits anyway.
func (p *Poller) checkSkips(history *ancestors, planned step) error {
	isProvisional := planned.undecided != nil
	if len(planned.Skips) == 0 || history.at.running == "" || isProvisional {
		return nil //nolint:nilerr // The node waits until its route is decided.
	}
	commit := history.head.Hash
	if len(planned.Steps) > 0 {
		commit = planned.Steps[0].Commit
	}
	next, err := history.render(commit)
	if err != nil {
		return err
	}
	running, err := p.loadRunningManifests(history.at)
	if err != nil {
		return err
	}
	if irreversible := guard.ListIrreversibleSteps(guard.Change{Before: p.Store.WithVolumes(running), After: next.Manifests}); len(irreversible) > 0 {
		return planned.NewSkipError(irreversible[0])
	}
	return nil
}

// loadRunningManifests returns the confirmed manifests or, if their copy is damaged, those in the directory.
func (p *Poller) loadRunningManifests(at position) (render.Manifests, error) {
	if confirmed, err := p.Store.Load(at.digest); err == nil {
		return confirmed.Manifests, nil
	}
	scan, err := manifestdir.New(p.ManifestDir).Scan()
	return scan.Pods(), err
}

// newJoinWaitError returns the wait of a new node for which the step of its cluster does not render, usually because the node
// was added to the fleet file later.
func newJoinWaitError(newest state.Revision, blocked *route.BlockedError) error {
	reason := fmt.Sprintf("commit %s is waiting until the other nodes have passed the barrier %.12s, because this node is new, "+
		"and the step %.12s does not render for it: %v", newest.ShortCommit(), blocked.Barriers[0], blocked.To, blocked.Err)
	return &rollout.PreflightError{Wait: state.Wait{Check: lifecycle.CheckBarrier, Reason: reason, RetryAt: time.Now().Add(maxBarrierInterval)}}
}

// isJoinWait reports whether the error of a poll is from newJoinWaitError.
func isJoinWait(pollErr error) bool { return Result{Err: pollErr}.waitReason() != nil }

// withdrawDesiredCommit drops the desired commit of an earlier poll, such as one that could not reach the cluster. Otherwise
// nodes that refuse to skip a step would seem to each other to be skipping it, and a new node would hold the barrier for which
// it waits.
func (a *Agent) withdrawDesiredCommit(pollErr error) {
	switch stored := a.Store.State(); {
	case stored.InProgress != nil:
	case isJoinWait(pollErr):
		a.record.last.Desired = nil
		a.record.place = nil
	case errors.As(pollErr, new(*route.SkipError)) && stored.Confirmed != nil:
		a.record.last.Desired = new(*stored.Confirmed)
	}
}
