package rollout

import (
	"fmt"
	"slices"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// maxCachedRevisions limits the revision cache. It is enough for both ends of a change and the changes that it replaced.
const maxCachedRevisions = 32

// ledgerState holds what this process knows beyond the stored state.
type ledgerState struct {
	// revisionCache holds the revisions that were read from disk and verified, keyed by digest.
	revisionCache map[string]render.Manifests
	// lastAttempt is the highest perch/attempt that this process has issued.
	lastAttempt int
	// change is the change in progress. It may be ahead of the stored state if the disk is full.
	change *state.Transaction
	// writeLock serializes a blocking step with the maintenance that runs alongside it; see runBlocking.
	writeLock writeLock
}

// ledger reads and records the change in progress and the revisions that it refers to. It writes no manifest.
type ledger struct {
	*ledgerState
	dir   *manifestdir.Dir
	store *state.Store
	log   logrus.FieldLogger
}

func (r *Rollout) ledger() ledger {
	return ledger{ledgerState: &r.ledgerState, dir: r.Dir, store: r.Store, log: r.Log}
}

// openChange returns a copy of the change in progress, or nil.
func (l ledger) openChange() *state.Transaction {
	if l.change != nil {
		return new(l.change.Clone())
	}
	return l.store.State().InProgress
}

// saveChange records the change in progress. This process keeps it in memory even if the write fails.
func (l ledger) saveChange(t *transaction) error {
	l.change = new(t.Clone())
	stored := l.store.State()
	stored.InProgress = new(t.Clone())
	return l.store.Save(stored)
}

// closeChange saves a state that has no change in progress. The change stays open until the write succeeds.
func (l ledger) closeChange(stored state.State, ownership state.Ownership) error {
	if err := l.store.Confirm(stored, ownership); err != nil {
		return err
	}
	l.change = nil
	return nil
}

// ownedRevision returns the part of the confirmed revision that perch owns, which is usually all of it, together with its
// overrides. The result is empty if no revision is confirmed.
func (l ledger) ownedRevision() (state.Revision, error) {
	confirmed := l.store.State().Confirmed
	if confirmed == nil {
		return state.Revision{}, nil
	}
	manifests, err := l.loadRevision(confirmed.Digest)
	if err != nil {
		return state.Revision{}, err
	}
	ownership := l.store.Ownership()
	owned := state.Revision{
		Origin:    *confirmed,
		Source:    state.SourceConfirmed,
		Manifests: selectFiles(manifests, ownership.Files),
		Overrides: ownership.Overrides,
	}
	owned.Digest = owned.Manifests.Digest()
	return owned, nil
}

// loadManifests loads the manifests of all revisions that a transaction refers to.
func (l ledger) loadManifests(t *transaction) (err error) {
	if t.from, err = l.loadRevision(t.From.Digest); err != nil {
		return err
	}
	if t.to, err = l.loadRevision(t.To.Digest); err != nil {
		return err
	}
	t.replaced = nil
	for _, digest := range t.ReplacedDigests {
		manifests, err := l.loadRevision(digest)
		if err != nil {
			return err
		}
		t.replaced = union(t.replaced, manifests)
	}
	return nil
}

// loadManifestSets returns the manifests of each revision of a change, starting with the old revision.
func (l ledger) loadManifestSets(change state.Transaction) []render.Manifests {
	var sets []render.Manifests
	for _, digest := range append([]string{change.From.Digest, change.To.Digest}, change.ReplacedDigests...) {
		set, _ := l.loadRevision(digest) // The change that needs an unreadable revision reports the error.
		sets = append(sets, set)
	}
	return sets
}

// knownManifestSets returns the sets that perch has written or was about to write. The first is the confirmed set as it
// was before any manual upgrade.
func (l ledger) knownManifestSets() []render.Manifests {
	owned, _ := l.ownedRevision() // The change that needs an unreadable revision reports the error.
	change := l.openChange()
	if change == nil {
		return []render.Manifests{owned.Manifests}
	}
	sets := l.loadManifestSets(*change)
	sets[0] = union(owned.Manifests, sets[0])
	return sets
}

// changeManifests returns the manifests at both ends of the change in progress, or nil if there is none.
func (l ledger) changeManifests() []render.Manifests {
	change := l.openChange()
	if change == nil {
		return nil
	}
	from, _ := l.loadRevision(change.From.Digest) // The change itself reports a lost revision.
	to, _ := l.loadRevision(change.To.Digest)
	return []render.Manifests{from, to}
}

// filterLoadable returns the distinct digests whose revisions can be loaded. A lost revision must not prevent a fix,
// although its files may then stay in place.
func (l ledger) filterLoadable(digests []string) []string {
	slices.Sort(digests)
	return slices.DeleteFunc(slices.Compact(digests), func(digest string) bool {
		_, err := l.loadRevision(digest)
		if err != nil {
			l.log.WithError(err).Warn("failed to load a replaced revision; its files may stay in place")
		}
		return err != nil
	})
}

// loadRevision returns the manifests of a staged revision. It caches them, because every poll needs the confirmed
// revision.
func (l ledger) loadRevision(digest string) (render.Manifests, error) {
	if manifests, ok := l.revisionCache[digest]; ok {
		return manifests, nil
	}
	revision, err := l.store.Load(digest)
	if err != nil {
		return nil, fmt.Errorf("%w; perch cannot continue, because this revision determines which files it manages and what a rollback restores; "+
			"push it again, or restore the directory", err)
	}
	l.cacheRevision(digest, revision.Manifests)
	return revision.Manifests, nil
}

func (l ledger) cacheRevision(digest string, manifests render.Manifests) {
	if l.revisionCache == nil || len(l.revisionCache) >= maxCachedRevisions {
		l.revisionCache = map[string]render.Manifests{}
	}
	l.revisionCache[digest] = manifests
}

// restageRevision stages a revision again if the state refers to it, in case the stored copy is corrupt or missing.
func (l ledger) restageRevision(next state.Revision) error {
	var referenced []string
	if confirmed := l.store.State().Confirmed; confirmed != nil {
		referenced = append(referenced, confirmed.Digest)
	}
	if change := l.openChange(); change != nil {
		referenced = append(referenced, change.From.Digest, change.To.Digest)
		referenced = append(referenced, change.ReplacedDigests...)
	}
	if !slices.Contains(referenced, next.Digest) {
		return nil
	}
	if _, isVerified := l.revisionCache[next.Digest]; isVerified {
		return l.store.SaveVolumes(next.Manifests)
	}
	return l.store.Stage(next)
}

// pendingChanges returns the writes that a transaction has yet to make, in the direction in which it is going.
func (l ledger) pendingChanges(change state.Transaction) ([]manifestdir.Change, error) {
	t := &transaction{Transaction: change}
	if err := l.loadManifests(t); err != nil {
		return nil, err
	}
	scan, err := l.dir.Scan()
	if err != nil {
		return nil, err
	}
	if t.IsRollingBack() {
		return scan.Plan(activeManifests(scan, t.from, true), t.removableManifests(t.to, t.replaced)), nil
	}
	return scan.WithOutdated(findPendingRestarts(scan, change)).Plan(activeManifests(scan, t.target(), false), t.removableManifests(t.from, t.replaced)), nil
}

// canRollBack reports whether there is a revision to roll back to. An empty manifest directory does not count, because
// restoring it would only stop the remaining Pods. Neither does a Pod that is added manually while the first revision is
// unhealthy.
func (l ledger) canRollBack(t *transaction) bool {
	if !t.hasRollbackTarget() || t.StuckReason != "" {
		return false
	}
	if len(t.from) > 0 {
		return true
	}
	scan, err := l.dir.Scan()
	return err == nil && scan.HasOtherPods(union(t.to, t.replaced))
}

// newAttempt returns a perch/attempt that no file on this node has had, so that the Pod gets a new UID. With a reused
// UID, the kubelet would list a terminating Pod as Running and Ready. The following number is reserved for the second
// write in applyChange, which saves an fsync on etcd's disk.
func (l ledger) newAttempt(scan manifestdir.Scan, changes int) (int, error) {
	if changes == 0 {
		return 0, nil
	}
	stored := l.store.State()
	// The manifest directory is ahead of the state if the state was lost.
	l.lastAttempt = max(l.lastAttempt, stored.Attempt, scan.HighestAttempt()) + 2
	stored.Attempt = l.lastAttempt
	stored.InProgress = l.openChange()
	return l.lastAttempt - 1, l.store.Save(stored)
}
