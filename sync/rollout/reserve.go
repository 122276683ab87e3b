package rollout

import (
	"errors"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	// writesPerManifest is how often a rollback writes a manifest; see write.go.
	writesPerManifest = 2
	// stampBytes covers the annotations that a write adds.
	stampBytes = 4 << 10
)

// reserve keeps the disk space for the manifests and the state of a rollback while a change is open.
type reserve struct {
	dir    *manifestdir.Dir
	store  *state.Store
	ledger *ledger.Ledger
	log    logrus.FieldLogger
	// isReleased is true if no reserved file is left, which a new process cannot know.
	isReleased bool
}

// acquire reserves the space for the rollback to one set of manifests from any of the others. It is idempotent.
func (r *reserve) acquire(from render.Manifests, others ...render.Manifests) error {
	r.isReleased = false
	errs := []error{r.store.Reserve()}
	for _, old := range from {
		isChanged, size := false, 2*len(old.Data)+stampBytes // An adopted file may grow when it is encoded again.
		for _, set := range others {
			if next := set.Of(old.File); !manifestset.Contains(set, old) {
				isChanged = true
				if next != nil { // A rollback may keep a part of the new manifest.
					size += len(next.Data)
				}
			}
		}
		if isChanged {
			errs = append(errs, r.dir.Reserve(old.File, countRollbackWrites(old), size))
		}
	}
	return errors.Join(errs...)
}

// countRollbackWrites allows for an API server that is replaced again, because it needs a newer encryption key.
func countRollbackWrites(m render.Manifest) int {
	if controlplane.HasComponent(m.Pod, controlplane.APIServer) {
		return 2 * writesPerManifest
	}
	return writesPerManifest
}

// renew reserves what an open change lacks after a crash or a write. The change continues even if that fails.
func (r *reserve) renew(t *ledger.Change) {
	if !t.HasRollbackTarget() {
		return
	}
	others := []render.Manifests{t.ToManifests}
	if len(t.ReplacedManifests) > 0 {
		others = append(others, t.ReplacedManifests)
	}
	if err := r.acquire(t.FromManifests, others...); err != nil {
		r.log.WithError(err).Debug("failed to reserve the space for a rollback; continuing")
	}
}

// releaseIfUnused removes the reserved files, unless a change is open.
func (r *reserve) releaseIfUnused() {
	if r.isReleased || r.ledger.OpenChange() != nil {
		return
	}
	err := errors.Join(r.dir.RemoveReserves(), r.store.RemoveReserves())
	if r.isReleased = err == nil; !r.isReleased {
		r.log.WithError(err).Debug("failed to remove the space that was reserved for a rollback; the next sync will retry")
	}
}
