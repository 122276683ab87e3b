package agent

import (
	"context"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/peers"
	"github.com/perch-gitops/perch/sync/state"
)

// A cluster with one control-plane node grants no rollout slot while that node's API server is down, so no push could
// repair it. Such a node therefore applies a commit without a slot, if it first saw that commit during the outage. A commit
// that was already waiting is no fix, and may be paused or blocked.

// minOutageDuration is how long the API server must have been down. A reboot or a restart takes less.
const minOutageDuration = 2 * time.Minute

// outageWatch recognizes the commit that may repair the only API server of a cluster.
type outageWatch struct {
	fleet *fleetLink
	peers *peers.Tracker
	dir   *manifestdir.Dir
	store *state.Store
	log   logrus.FieldLogger

	fix       string // fix is the last commit that arrived while that server was down.
	loggedFix string // loggedFix is the last commit that was allowed to proceed without a slot.
}

// observe reports whether this node has the only API server of its cluster, and that server is down.
func (o *outageWatch) observe(ctx context.Context) (downFor time.Duration, isDown bool) {
	if !o.fleet.isEnabled() || o.peers == nil {
		return 0, false
	}
	scan, err := o.dir.Scan()
	if err != nil {
		return 0, false
	}
	return o.peers.ObserveSoleAPIServer(ctx, scan.Pods().ListPods())
}

// noteFix remembers the newest commit if it differs from the previous one, and arrives during an outage.
func (o *outageWatch) noteFix(ctx context.Context, previous *state.NewestCommit, commit PollResult) {
	if commit.Err != nil || previous == nil || previous.Commit == commit.newest.Commit {
		return
	}
	if _, isDown := o.observe(ctx); isDown {
		o.fix = commit.newest.Commit
	}
}

// canFix reports whether a commit may be applied without a rollout slot. Barriers, and a pause in the fleet file,
// still delay it.
func (o *outageWatch) canFix(ctx context.Context, commit PollResult) bool {
	isDelayed := commit.step.mayWait() || len(commit.step.Steps) > 0 || commit.Revision.Place.Group.Pause
	if o.fix != commit.Revision.Commit || isDelayed {
		return false
	}
	downFor, isDown := o.observe(ctx)
	if !isDown && ctx.Err() == nil {
		o.fix = ""
	}
	if downFor < minOutageDuration {
		return false
	}
	if confirmed := o.store.State().Confirmed; confirmed != nil && confirmed.Digest == commit.Revision.Digest {
		return false
	}
	// An API server without an etcd member of its own may still serve the cluster.
	if _, err := o.fleet.ReadVersions(ctx, 0); err == nil {
		return false
	}
	if o.loggedFix != o.fix {
		o.loggedFix = o.fix
		o.log.WithField("commit", commit.Revision.ShortCommit()).Warn("the only API server of the cluster is down; proceeding without a rollout slot")
	}
	return true
}
