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

// transaction is a change in progress: what is on record of it, and the manifests at both of its ends.
type transaction struct {
	state.Transaction
	from, to, left render.Manifests // left are those that changes which it has replaced may have left behind

	resumed  bool               // it was begun before, by this process or an earlier one
	inMotion bool               // it was begun in the middle of another one, whose Pods may still be ending
	metered  func() health.Away // ends the measuring of its API server; nil: nothing is measured
	options  Options
}

// hasRollbackTarget reports whether the change has a revision to return to. A change that only upgrades etcd loses it
// once etcd has migrated its data; see moveStart.
func (t *transaction) hasRollbackTarget() bool {
	return t.policy().canRollBack && t.From.Digest != t.To.Digest
}

// inProgress is what is on record of the change in progress, or nil.
func (r *Rollout) inProgress() *state.Transaction {
	if r.open != nil {
		return new(r.open.Clone())
	}
	return r.History.State().InProgress
}

// read reads the manifests at both ends.
func (r *Rollout) read(t *transaction) (err error) {
	if t.from, err = r.load(t.From.Digest); err != nil {
		return err
	}
	if t.to, err = r.load(t.To.Digest); err != nil {
		return err
	}
	t.left = nil
	for _, digest := range t.Left {
		left, err := r.load(digest)
		if err != nil {
			return err
		}
		t.left = union(t.left, left)
	}
	return nil
}

// target is the folder's content after the change. It includes adopted files that the revision does not name, as they were found: a replaced change may
// have overwritten them.
func (t *transaction) target() render.Manifests { return union(t.to, only(t.from, t.Adopted)) }

// ours are the manifests of some sets whose files may be removed: all but those that were in place before perch.
func (t *transaction) ours(sets ...render.Manifests) render.Manifests {
	return besides(union(sets...), t.Adopted)
}

// readable returns the digests that can be loaded, each once. A lost revision must not keep a fix out, though its files may then stay in place.
func (r *Rollout) readable(digests []string) []string {
	slices.Sort(digests)
	return slices.DeleteFunc(slices.Compact(digests), func(digest string) bool {
		_, err := r.load(digest)
		if err != nil {
			r.Log.WithError(err).Warn("files of a revision that is being replaced may stay in place")
		}
		return err != nil
	})
}

// load returns a staged revision. Each is read from the disk and proved once: polls ask for the confirmed one again and
// again.
func (r *Rollout) load(digest string) (render.Manifests, error) {
	if manifests, ok := r.loaded[digest]; ok {
		return manifests, nil
	}
	revision, err := r.History.Load(digest)
	if err != nil {
		return nil, fmt.Errorf("%w; perch goes no further: it needs this revision to know what it may change and what to return to; "+
			"push it again, or restore the folder", err)
	}
	r.remember(digest, revision.Manifests)
	return revision.Manifests, nil
}

func (r *Rollout) remember(digest string, manifests render.Manifests) {
	const few = 32 // the ends of a change, and what it replaced
	if r.loaded == nil || len(r.loaded) >= few {
		r.loaded = map[string]render.Manifests{}
	}
	r.loaded[digest] = manifests
}

// restage stages a revision again that the state names, should the disk have damaged or lost it.
func (r *Rollout) restage(next state.Revision) error {
	stored, change := r.History.State(), r.inProgress()
	named := stored.Confirmed != nil && stored.Confirmed.Digest == next.Digest ||
		change != nil && (change.From.Digest == next.Digest || change.To.Digest == next.Digest || slices.Contains(change.Left, next.Digest))
	if _, proved := r.loaded[next.Digest]; !named {
		return nil
	} else if proved {
		return r.History.KeepVolumes(next.Manifests)
	}
	return r.History.Stage(next)
}

// stillOpen returns why a revision cannot replace the change in progress. Any revision can but the two ends of that change. Its target can after the
// back-off, since it is not known to be to blame.
func (r *Rollout) stillOpen(next state.Revision) (lifecycle.Outcome, error) {
	stored, change := r.History.State(), r.inProgress()
	if change == nil {
		return "", nil
	}
	tried, returned := change.To.Digest == next.Digest, change.RolledBack() && change.From.Digest == next.Digest
	mayAgain := stored.Deferred.Has(next.Digest) && stored.Deferral(next.Digest, now()) == nil // it has backed off for long enough
	switch {
	case change.Problem() == "" && tried && change.RolledBack(): // the disk has kept it from being finished
		return lifecycle.Failed, fmt.Errorf("revision %s is still being rolled back, and the next sync goes on with that. What was wrong: %s", change.To.Short(), change.Back.Reason)
	case change.Problem() == "", !tried && !returned, tried && change.RolledBack() && mayAgain:
		return "", nil
	}
	if err := r.leftAlone(*change); err != nil { // a fix would wait, too
		return lifecycle.Degraded, err
	}
	if tried {
		return lifecycle.Degraded, fmt.Errorf("revision %s was tried and the node is still unhealthy; push a fix. What is wrong: %s", change.To.Short(), change.Problem())
	}
	return lifecycle.Degraded, fmt.Errorf("revision %s is back in place and the node is still unhealthy; push a fix. What is wrong: %s", change.From.Short(), change.Problem())
}

// leftAlone returns why perch does not touch a degraded node, or nil. While the node is held, an operator repairs it by hand, and writing files would
// interfere. A change that may still succeed is finished. So is a rollback to the revision that the node is held at, if there is nothing to write: the
// operator waits for its health check.
func (r *Rollout) leftAlone(change state.Transaction) error {
	holds := r.History.Holds()
	if change.Problem() == "" || holds.Node == nil && len(holds.Pods) == 0 {
		return nil
	}
	changes, err := r.missing(change)
	if hold := holds.Node; hold != nil {
		if hold.File == "" && hold.Revision == change.From.Digest && change.RolledBack() && err == nil && len(changes) == 0 {
			return nil
		}
		return fmt.Errorf("degraded: %s; the node is %s: perch leaves it alone; %s", change.Problem(), hold, howToRelease(*hold))
	}
	if held := holds.Among(podsOf(changes)); len(held) > 0 {
		which, release := heldPods(holds, held)
		return fmt.Errorf("degraded: %s; somebody has changed Pod %s: perch leaves the manifests alone; %s", change.Problem(), which, release)
	}
	return nil
}

// missing returns the changes that a transaction still has to make, forward or back.
func (r *Rollout) missing(change state.Transaction) ([]manifestdir.Change, error) {
	t := &transaction{Transaction: change}
	if err := r.read(t); err != nil {
		return nil, err
	}
	scan, err := r.Dir.Scan()
	if err != nil {
		return nil, err
	}
	if t.RolledBack() {
		return scan.Plan(activeManifests(scan, t.from, true), t.ours(t.to, t.left)), nil
	}
	return scan.Plan(activeManifests(scan, t.target(), false), t.ours(t.from, t.left)), nil
}
