package ledger

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// ErrPodPinned restarts a rollback whose target has changed.
var ErrPodPinned = errors.New("the rollback keeps a part of the new revision")

// KeepInRollback changes the target of a rollback, and adds the explanation to its reason. If the change consists of nothing
// else, nothing remains to roll back and the transaction moves forward.
func (l *Ledger) KeepInRollback(t *Change, kept render.Manifests, explanation string) {
	log := WithOrigin(l.log, t.To).WithField("pod", kept[0].String())
	log.Warn(explanation)
	t.Rollback.Reason += "; " + explanation
	if t.ChangesOnly(kept) {
		t.StuckReason = t.Rollback.Describe()
		t.Rollback = nil
	}
	if err := l.pinManifests(t, kept); err != nil {
		log.WithError(err).Error("failed to record the new rollback target; continuing the rollback")
	}
}

// ChangesOnly reports whether a rollback that keeps some manifests would have nothing left to restore.
func (t *Change) ChangesOnly(kept render.Manifests) bool {
	return manifestset.Union(kept, t.FromManifests).Digest() == t.Target().Digest()
}

// RestoreInRollback undoes KeepInRollback for the Pods whose old manifests are given.
func (l *Ledger) RestoreInRollback(t *Change, old render.Manifests, explanation string) {
	log := WithOrigin(l.log, t.To).WithField("pod", old[0].String())
	log.Warn(explanation)
	t.Rollback.Reason += "; " + explanation
	t.startSubject()
	t.FromSubject.Pods = slices.DeleteFunc(slices.Clone(t.FromSubject.Pods), func(merged state.MergedPod) bool {
		return slices.ContainsFunc(old, func(m render.Manifest) bool { return m.String() == merged.Pod })
	})
	if err := l.mergeIntoRollbackTarget(t, old, t.FromSubject.String()); err != nil {
		log.WithError(err).Error("failed to record the new rollback target; continuing the rollback")
	}
}

// PinHealthyEtcd is called with the Pods that have become healthy, before the next Pod changes. An etcd that has run a
// newer minor version has migrated its data, which the older binary may reject or corrupt. From this point on, a
// rollback therefore keeps the newer etcd.
func (l *Ledger) PinHealthyEtcd(t *Change, healthy render.Manifests) error {
	for _, manifest := range healthy {
		if t.IsIrreversible(manifest) {
			if err := l.pinManifests(t, render.Manifests{*t.ToManifests.Of(manifest.File)}); err != nil {
				return err
			}
			WithOrigin(l.log, t.To).WithField("pod", manifest.String()).
				Info("etcd is healthy with its new version; a rollback will keep that version, because the data cannot be downgraded")
		}
	}
	return nil
}

// pinManifests makes a rollback keep manifests. The first one names the result.
func (l *Ledger) pinManifests(t *Change, pinned render.Manifests) error {
	subject := t.AddToSubject(state.MergedPod{Pod: pinned[0].String(), Commit: t.To.ShortCommit()})
	if err := l.mergeIntoRollbackTarget(t, pinned, subject); err != nil {
		return fmt.Errorf("record that Pod %s keeps its new version: %w", pinned[0], err)
	}
	return nil
}

// AddToSubject records that the target of a rollback gets a Pod from elsewhere, and returns the new subject of that target.
func (t *Change) AddToSubject(pod state.MergedPod) string {
	t.startSubject()
	t.FromSubject.Pods = append(slices.Clone(t.FromSubject.Pods), pod)
	return t.FromSubject.String()
}

func (t *Change) startSubject() {
	if len(t.FromSubject.Pods) == 0 {
		t.FromSubject.Base = t.From.Subject
	}
}

// mergeIntoRollbackTarget adds manifests to the revision that a rollback restores, and to the revision that it then confirms.
func (l *Ledger) mergeIntoRollbackTarget(t *Change, pinned render.Manifests, subject string) error {
	from, fromErr := l.StageMergedRevision(t.From, t.FromManifests, pinned, subject)
	if from.Digest == t.To.Digest && t.OriginalFrom == "" {
		t.OriginalFrom = t.From.Digest
	}
	t.From = from.Origin
	t.FromManifests = from.Manifests
	var confirmedErr error
	if confirmed := l.store.State().Confirmed; confirmed != nil && confirmed.Commit != "" {
		base := cmp.Or(t.PinnedRevision, confirmed)
		set, err := l.LoadRevision(base.Digest)
		// An adopted or added file is not in the set, and must not become owned.
		if owned := manifestset.SelectFiles(pinned, manifestset.Files(set)); err == nil && len(owned) > 0 {
			var merged state.Revision
			merged, err = l.StageMergedRevision(*base, set, owned, subject)
			t.PinnedRevision = &merged.Origin
		}
		confirmedErr = err
	}
	l.change = new(t.Clone())
	if err := errors.Join(fromErr, confirmedErr); err != nil {
		return err // The stored state must not refer to a revision that is missing from disk.
	}
	return l.SaveChange(t)
}

// StageMergedRevision stages a copy of a revision in which some manifests are replaced.
func (l *Ledger) StageMergedRevision(origin state.Origin, set, replacements render.Manifests, subject string) (state.Revision, error) {
	merged := state.Revision{Origin: origin, Manifests: manifestset.Union(replacements, set)}
	merged.Digest = merged.Manifests.Digest()
	merged.Subject = subject
	err := l.store.Stage(merged)
	if err != nil { // A full disk must not bring back the old etcd, so this process keeps the revision in memory.
		l.cacheRevision(merged.Digest, merged.Manifests)
	}
	return merged, err
}

// StageRollbackTarget writes the revisions that a rollback may confirm, before the state refers to them as confirmed.
func (l *Ledger) StageRollbackTarget(t *Change) error {
	origins := []state.Origin{t.From}
	if t.PinnedRevision != nil {
		origins = append(origins, *t.PinnedRevision)
	}
	for _, origin := range origins {
		manifests, err := l.LoadRevision(origin.Digest)
		if err == nil {
			err = l.store.Stage(state.Revision{Origin: origin, Manifests: manifests})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// IsIrreversible reports whether a manifest upgrades etcd to a version from which the guards forbid a downgrade.
func (t *Change) IsIrreversible(next render.Manifest) bool {
	old := t.FromManifests.Of(next.File)
	if old == nil {
		return false
	}
	objections := guard.Check(guard.Change{Before: render.Manifests{next}, After: render.Manifests{*old}})
	return slices.ContainsFunc(objections, func(o guard.Objection) bool { return o.Rule.ProtectsStoredFormat })
}
