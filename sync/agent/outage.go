package agent

import (
	"context"
	"time"

	"github.com/perch-gitops/perch/sync/state"
)

// A cluster with one control-plane node grants no rollout slot while that node's API server is down, so no push could
// repair it. Such a node therefore applies a commit without a slot, if it first saw that commit during the outage. A commit
// that was already waiting is no fix, and may be paused or blocked.

// minOutageDuration is how long the API server must have been down. A reboot or a restart takes less.
const minOutageDuration = 2 * time.Minute

// observeOutage reports whether this node has the only API server of its cluster, and that server is down.
func (a *Agent) observeOutage(ctx context.Context) (downFor time.Duration, isDown bool) {
	peers := a.Rollout.Cluster.Peers
	if a.Fleet == nil || peers == nil {
		return 0, false
	}
	scan, err := a.Rollout.Dir.Scan()
	if err != nil {
		return 0, false
	}
	return peers.ObserveSoleAPIServer(ctx, scan.Pods().ListPods())
}

// noteOutageFix remembers the newest commit if it differs from the previous one, and arrives during an outage.
func (a *Agent) noteOutageFix(ctx context.Context, previous *state.NewestCommit, commit PollResult) {
	if commit.Err != nil || previous == nil || previous.Commit == commit.newest.Commit {
		return
	}
	if _, isDown := a.observeOutage(ctx); isDown {
		a.outageFix = commit.newest.Commit
	}
}

// canFixOutage reports whether a commit may be applied without a rollout slot. Barriers, and a pause in the fleet file,
// still delay it.
func (a *Agent) canFixOutage(ctx context.Context, commit PollResult) bool {
	isDelayed := commit.step.mayWait() || len(commit.step.Steps) > 0 || commit.Revision.Place.Group.Pause
	if a.outageFix != commit.Revision.Commit || isDelayed {
		return false
	}
	downFor, isDown := a.observeOutage(ctx)
	if !isDown && ctx.Err() == nil {
		a.outageFix = ""
	}
	if downFor < minOutageDuration {
		return false
	}
	if confirmed := a.Store.State().Confirmed; confirmed != nil && confirmed.Digest == commit.Revision.Digest {
		return false
	}
	// An API server without an etcd member of its own may still serve the cluster.
	if _, err := a.Fleet.ReadVersions(ctx, 0); err == nil {
		return false
	}
	if a.logged.outageFix != a.outageFix {
		a.logged.outageFix = a.outageFix
		a.Log.WithField("commit", commit.Revision.ShortCommit()).Warn("the only API server of the cluster is down; proceeding without a rollout slot")
	}
	return true
}
