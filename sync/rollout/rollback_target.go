package rollout

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/state"
)

// errPodPinned restarts a rollback whose target has changed.
var errPodPinned = errors.New("the rollback keeps a part of the new revision")

// keepInRollback changes the target of a rollback, and adds the explanation to its reason. If the change consists of nothing
// else, nothing remains to roll back and the transaction moves forward.
func (l ledger) keepInRollback(t *transaction, kept render.Manifests, explanation string) {
	log := withOrigin(l.log, t.To).WithField("pod", kept[0].String())
	log.Warn(explanation)
	t.Rollback.Reason += "; " + explanation
	if union(kept, t.from).Digest() == t.target().Digest() {
		t.StuckReason = t.Rollback.Reason
		t.Rollback = nil
	}
	if err := l.pinManifests(t, kept); err != nil {
		log.WithError(err).Error("failed to record the new rollback target; continuing the rollback")
	}
}

// pinHealthyEtcd is called with the Pods that have become healthy, before the next Pod changes. An etcd that has run a
// newer minor version has migrated its data, which the older binary may reject or corrupt. From this point on, a
// rollback therefore keeps the newer etcd.
func (l ledger) pinHealthyEtcd(t *transaction, healthy render.Manifests) error {
	for _, manifest := range healthy {
		if t.isIrreversible(manifest) {
			if err := l.pinManifests(t, render.Manifests{*t.to.Of(manifest.File)}); err != nil {
				return err
			}
			withOrigin(l.log, t.To).WithField("pod", manifest.String()).
				Info("etcd is healthy with its new version; a rollback will keep that version, because the data cannot be downgraded")
		}
	}
	return nil
}

// pinManifests adds manifests to the revision that a rollback restores, and to the revision that it then confirms. The first
// one names the result.
func (l ledger) pinManifests(t *transaction, pinned render.Manifests) error {
	manifest := pinned[0]
	subject := fmt.Sprintf("%s (with Pod %s of commit %s)", t.From.Subject, manifest, t.To.ShortCommit())
	from, fromErr := l.stageMergedRevision(t.From, t.from, pinned, subject)
	if from.Digest == t.To.Digest && t.OriginalFrom == "" {
		t.OriginalFrom = t.From.Digest
	}
	t.From = from.Origin
	t.from = from.Manifests
	var confirmedErr error
	if confirmed := l.store.State().Confirmed; confirmed != nil && confirmed.Commit != "" {
		base := cmp.Or(t.PinnedRevision, confirmed)
		set, err := l.loadRevision(base.Digest)
		// An adopted or added file is not in the set, and must not become owned.
		if owned := selectFiles(pinned, fileNames(set)); err == nil && len(owned) > 0 {
			var merged state.Revision
			merged, err = l.stageMergedRevision(*base, set, owned, subject)
			t.PinnedRevision = &merged.Origin
		}
		confirmedErr = err
	}
	l.change = new(t.Clone())
	err := errors.Join(fromErr, confirmedErr)
	if err == nil { // The stored state must not refer to a revision that is missing from disk.
		err = l.saveChange(t)
	}
	if err != nil {
		return fmt.Errorf("record that Pod %s keeps its new version: %w", manifest, err)
	}
	return nil
}

// stageMergedRevision stages a copy of a revision in which some manifests are replaced.
func (l ledger) stageMergedRevision(origin state.Origin, set, replacements render.Manifests, subject string) (state.Revision, error) {
	merged := state.Revision{Origin: origin, Manifests: union(replacements, set)}
	merged.Digest = merged.Manifests.Digest()
	merged.Subject = subject
	err := l.store.Stage(merged)
	if err != nil { // A full disk must not bring back the old etcd, so this process keeps the revision in memory.
		l.cacheRevision(merged.Digest, merged.Manifests)
	}
	return merged, err
}

// stageRollbackTarget writes the revisions that a rollback may confirm, before the state refers to them as confirmed.
func (l ledger) stageRollbackTarget(t *transaction) error {
	origins := []state.Origin{t.From}
	if t.PinnedRevision != nil {
		origins = append(origins, *t.PinnedRevision)
	}
	for _, origin := range origins {
		manifests, err := l.loadRevision(origin.Digest)
		if err == nil {
			err = l.store.Stage(state.Revision{Origin: origin, Manifests: manifests})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isIrreversible reports whether a manifest upgrades etcd to a version from which the guards forbid a downgrade.
func (t *transaction) isIrreversible(next render.Manifest) bool {
	old := t.from.Of(next.File)
	if old == nil {
		return false
	}
	objections := guard.Check(guard.Change{Before: render.Manifests{next}, After: render.Manifests{*old}})
	return slices.ContainsFunc(objections, func(o guard.Objection) bool { return o.Guard == nodeselect.EtcdVersion })
}
