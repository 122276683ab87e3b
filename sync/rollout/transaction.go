package rollout

import (
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// maxCachedRevisions limits the revision cache. It is enough for both ends of a change and the changes that it replaced.
const maxCachedRevisions = 32

// transaction is a change in progress, with the manifests of the revisions that its stored record refers to.
type transaction struct {
	state.Transaction
	from render.Manifests
	to   render.Manifests
	// replaced holds the manifests that replaced changes may have left in the manifest directory.
	replaced render.Manifests

	// isResumed is true if an earlier call, in this process or another, started the change.
	isResumed bool
	// replacesActiveChange is true if the change interrupted another one, whose Pods may still be terminating.
	replacesActiveChange bool
	// stopMeter stops measuring the downtime of the API server. It is nil if nothing is being measured.
	stopMeter func() health.Downtime
	options   Options
}

// hasRollbackTarget reports whether the change has a revision to return to. A change that only upgrades etcd loses it
// once etcd has migrated its data; see pinManifests.
func (t *transaction) hasRollbackTarget() bool {
	return t.policy().canRollBack && t.From.Digest != t.To.Digest
}

// openChange returns a copy of the change in progress, or nil.
func (r *Rollout) openChange() *state.Transaction {
	if r.change != nil {
		return new(r.change.Clone())
	}
	return r.Store.State().InProgress
}

// loadManifests loads the manifests of all revisions that a transaction refers to.
func (r *Rollout) loadManifests(t *transaction) (err error) {
	if t.from, err = r.loadRevision(t.From.Digest); err != nil {
		return err
	}
	if t.to, err = r.loadRevision(t.To.Digest); err != nil {
		return err
	}
	t.replaced = nil
	for _, digest := range t.ReplacedDigests {
		manifests, err := r.loadRevision(digest)
		if err != nil {
			return err
		}
		t.replaced = union(t.replaced, manifests)
	}
	return nil
}

// target returns the desired manifests after the change. They include the original content of the adopted files that the
// revision does not contain, because a replaced change may have overwritten those files.
func (t *transaction) target() render.Manifests { return union(t.to, selectFiles(t.from, t.Adopted)) }

// removableManifests returns the manifests of the given sets, excluding adopted files.
func (t *transaction) removableManifests(sets ...render.Manifests) render.Manifests {
	return withoutFiles(union(sets...), t.Adopted)
}

// filterLoadable returns the distinct digests whose revisions can be loaded. A lost revision must not prevent a fix,
// although its files may then stay in place.
func (r *Rollout) filterLoadable(digests []string) []string {
	slices.Sort(digests)
	return slices.DeleteFunc(slices.Compact(digests), func(digest string) bool {
		_, err := r.loadRevision(digest)
		if err != nil {
			r.Log.WithError(err).Warn("failed to load a replaced revision; its files may stay in place")
		}
		return err != nil
	})
}

// loadRevision returns the manifests of a staged revision. It caches them, because every poll needs the confirmed
// revision.
func (r *Rollout) loadRevision(digest string) (render.Manifests, error) {
	if manifests, ok := r.revisionCache[digest]; ok {
		return manifests, nil
	}
	revision, err := r.Store.Load(digest)
	if err != nil {
		return nil, fmt.Errorf("%w; perch cannot continue, because this revision determines which files it manages and what a rollback restores; "+
			"push it again, or restore the directory", err)
	}
	r.cacheRevision(digest, revision.Manifests)
	return revision.Manifests, nil
}

func (r *Rollout) cacheRevision(digest string, manifests render.Manifests) {
	if r.revisionCache == nil || len(r.revisionCache) >= maxCachedRevisions {
		r.revisionCache = map[string]render.Manifests{}
	}
	r.revisionCache[digest] = manifests
}

// restageRevision stages a revision again if the state refers to it, in case the stored copy is corrupt or missing.
func (r *Rollout) restageRevision(next state.Revision) error {
	var referenced []string
	if confirmed := r.Store.State().Confirmed; confirmed != nil {
		referenced = append(referenced, confirmed.Digest)
	}
	if change := r.openChange(); change != nil {
		referenced = append(referenced, change.From.Digest, change.To.Digest)
		referenced = append(referenced, change.ReplacedDigests...)
	}
	if !slices.Contains(referenced, next.Digest) {
		return nil
	}
	if _, isVerified := r.revisionCache[next.Digest]; isVerified {
		return r.Store.SaveVolumes(next.Manifests)
	}
	return r.Store.Stage(next)
}

// wasWaitingBefore reports whether a commit was already waiting when a change began. It was not written to fix that change,
// so it must not skip the pause, the window and the order of the groups as a fix does.
func wasWaitingBefore(next state.Revision, change state.Transaction) bool {
	return next.Source == state.SourceGit && next.Digest == change.WaitingDigest
}

// checkReplaceable returns an error if a revision cannot replace the change in progress. The revisions at the two ends of
// a failed change cannot, and neither can one that was already waiting. The target of the change can once the backoff has
// expired, because it may not be at fault.
func (r *Rollout) checkReplaceable(next state.Revision, o Options) (lifecycle.Outcome, error) {
	change := r.openChange()
	if change == nil {
		return "", nil
	}
	if wasWaitingBefore(next, *change) && !o.shouldSkipPeers() {
		if change.Problem() == "" {
			return lifecycle.Failed, fmt.Errorf("commit %s waits until the change to revision %s has finished", next.ShortCommit(), change.To.Short())
		}
		return lifecycle.Degraded, fmt.Errorf("the node is unhealthy, and commit %s is no fix because it was already waiting; repair the node, push a fix, "+
			"or run `perch sync --alone` to apply the commit now. Cause: %s", next.ShortCommit(), change.Problem())
	}
	stored := r.Store.State()
	isDegraded := change.Problem() != ""
	isTarget := change.To.Digest == next.Digest
	isRolledBackTarget := isTarget && change.IsRollingBack()
	isRestoredRevision := change.IsRollingBack() && change.From.Digest == next.Digest
	hasBackoffExpired := stored.Deferred.Has(next.Digest) && stored.Deferral(next.Digest, now()) == nil
	switch {
	case !isDegraded && isRolledBackTarget: // A disk error has prevented the rollback from finishing.
		return lifecycle.Failed, fmt.Errorf("revision %s is still being rolled back; the next sync continues the rollback. Cause: %s",
			change.To.Short(), change.Rollback.Reason)
	case isRolledBackTarget && change.Rollback.AwaitsImages && change.Rollback.Blamed: // A retry would break the restored Pods again.
		return lifecycle.Degraded, newIncompleteRollbackError(*change)
	case !isDegraded, !isTarget && !isRestoredRevision, isRolledBackTarget && hasBackoffExpired:
		return "", nil
	}
	if err := r.checkDegradedHolds(*change); err != nil { // The hold would also delay a fix, so it is reported first.
		return lifecycle.Degraded, err
	}
	if isTarget && change.Kind == state.KindRestart {
		return lifecycle.Degraded, fmt.Errorf("the node is still unhealthy after a restart. Cause: %s", change.Problem())
	}
	if isTarget {
		return lifecycle.Degraded, fmt.Errorf("revision %s was tried and the node is still unhealthy; push a fix. Cause: %s",
			change.To.Short(), change.Problem())
	}
	return lifecycle.Degraded, fmt.Errorf("revision %s was restored and the node is still unhealthy; push a fix. Cause: %s",
		change.From.Short(), change.Problem())
}

// pendingChanges returns the writes that a transaction has yet to make, in the direction in which it is going.
func (r *Rollout) pendingChanges(change state.Transaction) ([]manifestdir.Change, error) {
	t := &transaction{Transaction: change}
	if err := r.loadManifests(t); err != nil {
		return nil, err
	}
	scan, err := r.Dir.Scan()
	if err != nil {
		return nil, err
	}
	if t.IsRollingBack() {
		return scan.Plan(activeManifests(scan, t.from, true), t.removableManifests(t.to, t.replaced)), nil
	}
	return scan.WithOutdated(findPendingRestarts(scan, change)).Plan(activeManifests(scan, t.target(), false), t.removableManifests(t.from, t.replaced)), nil
}
