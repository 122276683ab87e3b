package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// fixRetryInterval is how often the images of a fix are pulled, and other nodes are asked about it, during a rollback.
const fixRetryInterval = time.Minute

// fixWatcher looks for a revision that can replace a failing change while that change is being rolled back. It runs
// beside the change, and never writes to the manifest directory or the state. A change that is going forward always
// ends before a newer commit begins.
type fixWatcher struct {
	poller   *Poller
	rollout  *rollout.Rollout
	store    *state.Store
	fleet    Fleet // fleet is NoFleet if other nodes cannot object to a fix.
	log      logrus.FieldLogger
	interval time.Duration
	attempt  *fixAttempt // attempt belongs to the watcher until it is stopped.
}

func (a *Agent) newFixWatcher(req *request) *fixWatcher {
	w := &fixWatcher{poller: a.Poller, rollout: a.Rollout, store: a.Store, fleet: NoFleet, log: a.Log, interval: a.RollbackPollInterval, attempt: &a.fix}
	if !req.skipSlot {
		w.fleet = a.fleet.Fleet
	}
	if req.isPolling {
		w.interval = 0
	}
	return w
}

// start watches in the background, and calls supersede once it has found a fix. The returned function stops the
// watcher and waits for it.
func (w *fixWatcher) start(ctx context.Context, supersede context.CancelCauseFunc) (stop func()) {
	if w.interval == 0 {
		return func() {}
	}
	return wait.Go(ctx, func(ctx context.Context) {
		for wait.Sleep(ctx, w.interval) {
			if fix, ok := w.findFix(ctx); ok {
				w.attempt.isUsed = true
				w.attempt.isPending = true
				w.log.WithField("commit", fix.ShortCommit()).WithField("digest", fix.Short()).Info("aborting the rollback to apply another revision")
				supersede(errSuperseded)
				return
			}
		}
	})
}

// findFix returns a revision that is ready to replace the rollback in progress, if there is one.
func (w *fixWatcher) findFix(ctx context.Context) (state.Revision, bool) {
	failing := w.rollout.ActiveRollback()
	if failing == nil {
		return state.Revision{}, false
	}
	fix, err := w.loadCandidate(ctx, failing)
	if err != nil || !failing.CanBeReplacedBy(fix) || !w.attempt.tryStart(failing, fix) {
		return state.Revision{}, false
	}
	// The images are pulled while the rollback continues, so that a slow pull does not prolong the outage.
	if w.rollout.Images().PullConcurrently(ctx, slices.DeleteFunc(slices.Clone(fix.Manifests), failing.HasManifest)) != nil {
		return state.Revision{}, false
	}
	return fix, !w.isOpposedByFleet(ctx, fix)
}

// loadCandidate returns the pinned revision, unless the rollback leads there anyway, or else the newest commit.
func (w *fixWatcher) loadCandidate(ctx context.Context, failing *rollout.RollbackInfo) (state.Revision, error) {
	if digest := pinnedDigest(w.store.Holds()); digest != "" && !failing.State.IsRollbackTarget(digest) {
		return loadPinnedRevision(w.store, digest)
	}
	commit := w.poller.pollFrom(ctx, newPosition(failing.State))
	if commit.step.mayWait() {
		return state.Revision{}, errors.New("a barrier may delay the commit")
	}
	return commit.Revision, commit.Err
}

// isOpposedByFleet reports whether another node has blocked a commit or is backing off from it. A backoff is enough
// here, because the rollback will probably succeed. Other nodes cannot object to a pinned revision.
func (w *fixWatcher) isOpposedByFleet(ctx context.Context, fix state.Revision) bool {
	if fix.Source != state.SourceGit {
		return false
	}
	return w.fleet.CheckFix(ctx, status.Node{Desired: &fix.Origin, Place: &fix.Place}) != nil
}

// fixAttempt records the last revision that was considered as a fix for a failing change.
type fixAttempt struct {
	change    string
	digest    string
	retryAt   time.Time
	isUsed    bool // isUsed is true if the rollback has been aborted for this revision.
	isPending bool // isPending is true until the agent has tried to begin the revision.
}

// tryStart reports whether a revision should be considered now. A rollback is aborted only once for each revision,
// because some preflight checks fail only when the revision is applied.
func (f *fixAttempt) tryStart(failing *rollout.RollbackInfo, fix state.Revision) bool {
	change := failing.Change.To.Digest + failing.Change.Started.String()
	if f.change != change || f.digest != fix.Digest {
		*f = fixAttempt{change: change, digest: fix.Digest}
	}
	if f.isUsed || time.Now().Before(f.retryAt) {
		return false
	}
	f.retryAt = time.Now().Add(fixRetryInterval)
	return true
}

// takePending reports, once, that a rollback was aborted for a fix.
func (f *fixAttempt) takePending() bool {
	isPending := f.isPending
	f.isPending = false
	return isPending
}
