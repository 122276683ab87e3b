// Package ledger records a change of a node, and answers what the stored state says about the revisions of that change.
// It writes no manifest.
package ledger

import (
	"fmt"
	"slices"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// maxCachedRevisions limits the revision cache. It is enough for both ends of a change and the changes that it replaced.
const maxCachedRevisions = 32

// Ledger reads and records the change in progress and the revisions that it refers to. It writes no manifest.
type Ledger struct {
	dir   *manifestdir.Dir
	store *state.Store
	log   logrus.FieldLogger

	// revisionCache holds the revisions that were read from disk and verified, keyed by digest.
	revisionCache map[string]render.Manifests
	// lastAttempt is the highest perch/attempt that this process has issued.
	lastAttempt int
	// change is the change in progress. It may be ahead of the stored state if the disk is full.
	change *state.Transaction
}

// New returns a ledger that knows only the stored state.
func New(dir *manifestdir.Dir, store *state.Store, log logrus.FieldLogger) *Ledger {
	return &Ledger{dir: dir, store: store, log: log}
}

// OpenChange returns a copy of the change in progress, or nil.
func (l *Ledger) OpenChange() *state.Transaction {
	if l.change != nil {
		return new(l.change.Clone())
	}
	return l.store.State().InProgress
}

// IsOwnChange reports whether this process has started or resumed the change in progress.
func (l *Ledger) IsOwnChange() bool { return l.change != nil }

// RememberChange updates the change in progress in memory, for a caller that saves the state itself.
func (l *Ledger) RememberChange(t *Change) { l.change = new(t.Clone()) }

// SaveChange records the change in progress. This process keeps it in memory even if the write fails.
func (l *Ledger) SaveChange(t *Change) error {
	l.change = new(t.Clone())
	stored := l.store.State()
	stored.InProgress = new(t.Clone())
	return l.store.Save(stored)
}

// CloseChange saves a state that has no change in progress. The change stays open until the write succeeds.
func (l *Ledger) CloseChange(stored state.State, ownership state.Ownership) error {
	if err := l.store.Confirm(stored, ownership); err != nil {
		return err
	}
	l.change = nil
	return nil
}

// OwnedRevision returns the part of the confirmed revision that perch owns, which is usually all of it, together with its
// overrides. The result is empty if no revision is confirmed.
func (l *Ledger) OwnedRevision() (state.Revision, error) {
	confirmed := l.store.State().Confirmed
	if confirmed == nil {
		return state.Revision{}, nil
	}
	manifests, err := l.LoadRevision(confirmed.Digest)
	if err != nil {
		return state.Revision{}, err
	}
	ownership := l.store.Ownership()
	owned := state.Revision{
		Origin:    *confirmed,
		Source:    state.SourceConfirmed,
		Manifests: manifestset.SelectFiles(manifests, ownership.Files),
		Overrides: ownership.Overrides,
	}
	owned.Digest = owned.Manifests.Digest()
	return owned, nil
}

// LoadManifests loads the manifests of all revisions that a transaction refers to.
func (l *Ledger) LoadManifests(t *Change) (err error) {
	if t.FromManifests, err = l.LoadRevision(t.From.Digest); err != nil {
		return err
	}
	if t.ToManifests, err = l.LoadRevision(t.To.Digest); err != nil {
		return err
	}
	t.ReplacedManifests = nil
	for _, digest := range t.ReplacedDigests {
		manifests, err := l.LoadRevision(digest)
		if err != nil {
			return err
		}
		t.ReplacedManifests = manifestset.Union(t.ReplacedManifests, manifests)
	}
	return nil
}

// LoadManifestSets returns the manifests of each revision of a change, starting with the old revision.
func (l *Ledger) LoadManifestSets(change state.Transaction) []render.Manifests {
	var sets []render.Manifests
	for _, digest := range append([]string{change.From.Digest, change.To.Digest}, change.ReplacedDigests...) {
		set, _ := l.LoadRevision(digest) // The change that needs an unreadable revision reports the error.
		sets = append(sets, set)
	}
	return sets
}

// KnownManifestSets returns the sets that perch has written or was about to write. The first is the confirmed set as it
// was before any manual upgrade.
func (l *Ledger) KnownManifestSets() []render.Manifests {
	owned, _ := l.OwnedRevision() // The change that needs an unreadable revision reports the error.
	change := l.OpenChange()
	if change == nil {
		return []render.Manifests{owned.Manifests}
	}
	sets := l.LoadManifestSets(*change)
	sets[0] = manifestset.Union(owned.Manifests, sets[0])
	return sets
}

// ChangeManifests returns the manifests at both ends of the change in progress, or nil if there is none.
func (l *Ledger) ChangeManifests() []render.Manifests {
	change := l.OpenChange()
	if change == nil {
		return nil
	}
	from, _ := l.LoadRevision(change.From.Digest) // The change itself reports a lost revision.
	to, _ := l.LoadRevision(change.To.Digest)
	return []render.Manifests{from, to}
}

// FilterLoadable returns the distinct digests whose revisions can be loaded. A lost revision must not prevent a fix,
// although its files may then stay in place.
func (l *Ledger) FilterLoadable(digests []string) []string {
	slices.Sort(digests)
	return slices.DeleteFunc(slices.Compact(digests), func(digest string) bool {
		_, err := l.LoadRevision(digest)
		if err != nil {
			l.log.WithError(err).Warn("failed to load a replaced revision; its files may stay in place")
		}
		return err != nil
	})
}

// LoadRevision returns the manifests of a staged revision. It caches them, because every poll needs the confirmed
// revision.
func (l *Ledger) LoadRevision(digest string) (render.Manifests, error) {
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

func (l *Ledger) cacheRevision(digest string, manifests render.Manifests) {
	if l.revisionCache == nil || len(l.revisionCache) >= maxCachedRevisions {
		l.revisionCache = map[string]render.Manifests{}
	}
	l.revisionCache[digest] = manifests
}

// RestageRevision stages a revision again if the state refers to it, in case the stored copy is corrupt or missing.
func (l *Ledger) RestageRevision(next state.Revision) error {
	var referenced []string
	if confirmed := l.store.State().Confirmed; confirmed != nil {
		referenced = append(referenced, confirmed.Digest)
	}
	if change := l.OpenChange(); change != nil {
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

// PendingChanges returns the writes that a transaction has yet to make, in the direction in which it is going.
func (l *Ledger) PendingChanges(change state.Transaction) ([]manifestdir.Change, error) {
	t := &Change{Transaction: change}
	if err := l.LoadManifests(t); err != nil {
		return nil, err
	}
	scan, err := l.dir.Scan()
	if err != nil {
		return nil, err
	}
	if t.IsRollingBack() {
		return scan.Plan(manifestset.Active(scan, t.FromManifests, true), t.RemovableManifests(t.ToManifests, t.ReplacedManifests)), nil
	}
	return scan.WithOutdated(FindPendingRestarts(scan, change)).Plan(manifestset.Active(scan, t.Target(), false), t.RemovableManifests(t.FromManifests, t.ReplacedManifests)), nil
}

// CanRollBack reports whether there is a revision to roll back to. An empty manifest directory does not count, because
// restoring it would only stop the remaining Pods. Neither does a Pod that is added manually while the first revision is
// unhealthy.
func (l *Ledger) CanRollBack(t *Change) bool {
	if !t.HasRollbackTarget() || t.IsStuck() {
		return false
	}
	if len(t.FromManifests) > 0 {
		return true
	}
	scan, err := l.dir.Scan()
	return err == nil && scan.HasOtherPods(manifestset.Union(t.ToManifests, t.ReplacedManifests))
}

// NewAttempt returns a perch/attempt that no file on this node has had, so that the Pod gets a new UID. With a reused
// UID, the kubelet would list a terminating Pod as Running and Ready. The following number is reserved for the second
// write of a replaced Pod, which saves an fsync on etcd's disk.
func (l *Ledger) NewAttempt(scan manifestdir.Scan, changes int) (int, error) {
	if changes == 0 {
		return 0, nil
	}
	stored := l.store.State()
	// The manifest directory is ahead of the state if the state was lost.
	l.lastAttempt = max(l.lastAttempt, stored.Attempt, scan.HighestAttempt()) + 2
	stored.Attempt = l.lastAttempt
	stored.InProgress = l.OpenChange()
	return l.lastAttempt - 1, l.store.Save(stored)
}

// LoadServedRevision returns the revision whose API server has served with new encryption during a change, or nil.
func (l *Ledger) LoadServedRevision(change state.Transaction) render.Manifests {
	if change.ServedDigest == "" {
		return nil
	}
	served, _ := l.LoadRevision(change.ServedDigest) // A lost revision must not prevent a rollback or a fix.
	return served
}

// FindServedAPIServer returns the API server of LoadServedRevision. The guards protect its flags from a fix.
func (l *Ledger) FindServedAPIServer(change state.Transaction) render.Manifests {
	served := l.LoadServedRevision(change)
	return manifestset.SelectFiles(served, []string{manifestset.FindAPIServerFile(served)})
}
