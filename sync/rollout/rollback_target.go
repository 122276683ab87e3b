package rollout

import (
	"errors"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/state"
)

// passed is called with the Pods that have got healthy, before the next one changes. An etcd that has run a newer minor version has migrated its data,
// and the older binary may refuse or damage them. So from here on a rollback keeps the newer etcd.
func (r *Rollout) passed(t *transaction, healthy render.Manifests) error {
	for _, manifest := range healthy {
		if t.isIrrevocable(manifest) {
			if err := r.moveStart(t, *t.to.Of(manifest.File)); err != nil {
				return err
			}
			r.log(t.To).WithField("pod", manifest.String()).Info("is healthy with its new version, and keeps it if the rest has to go back: its data do not")
		}
	}
	return nil
}

// moveStart makes one Pod of the target part of the revision that a rollback returns to, and confirms.
func (r *Rollout) moveStart(t *transaction, manifest render.Manifest) error {
	subject := fmt.Sprintf("%s (with Pod %s of commit %s)", t.From.Subject, manifest, t.To.ShortCommit())
	from, fromErr := r.merge(t.From, t.from, manifest, subject)
	if from.Digest == t.To.Digest && t.OriginalFrom == "" {
		t.OriginalFrom = t.From.Digest
	}
	t.From, t.from = from.Origin, from.Manifests
	var keepsErr error
	if confirmed := r.History.State().Confirmed; confirmed != nil && confirmed.Commit != "" {
		set, err := r.load(confirmed.Digest)
		if err == nil && set.Of(manifest.File) != nil { // else the file was adopted, and does not become perch's own
			var keeps state.Revision
			keeps, err = r.merge(*confirmed, set, manifest, subject)
			t.Keeps = &keeps.Origin
		}
		keepsErr = err
	}
	r.open = new(t.Clone())
	err := errors.Join(fromErr, keepsErr)
	if err == nil { // a state that names what is not on the disk would be worse than the old one
		err = r.save(t)
	}
	if err != nil {
		return fmt.Errorf("record that Pod %s keeps its new version: %w", manifest, err)
	}
	return nil
}

// merge stages a revision with one manifest exchanged.
func (r *Rollout) merge(origin state.Origin, set render.Manifests, manifest render.Manifest, subject string) (state.Revision, error) {
	merged := state.Revision{Origin: origin, Manifests: union(render.Manifests{manifest}, set)}
	merged.Digest, merged.Subject = merged.Manifests.Digest(), subject
	err := r.History.Stage(merged)
	if err != nil { // a full disk must not bring the old etcd back: this process goes by what it knows
		r.remember(merged.Digest, merged.Manifests)
	}
	return merged, err
}

// stageEnds writes the revision that a rollback returns to, before the state names it as confirmed.
func (r *Rollout) stageEnds(t *transaction) error {
	origins := []state.Origin{t.From}
	if t.Keeps != nil {
		origins = append(origins, *t.Keeps)
	}
	for _, origin := range origins {
		manifests, err := r.load(origin.Digest)
		if err == nil {
			err = r.History.Stage(state.Revision{Origin: origin, Manifests: manifests})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isIrrevocable reports whether a Pod is an etcd whose version the guards would not let go back.
func (t *transaction) isIrrevocable(next render.Manifest) bool {
	old := t.from.Of(next.File)
	if old == nil {
		return false
	}
	back := guard.Objections(guard.Change{Before: render.Manifests{next}, After: render.Manifests{*old}})
	return slices.ContainsFunc(back, func(o guard.Objection) bool { return o.Guard == nodeselect.EtcdVersion })
}
