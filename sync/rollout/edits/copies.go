package edits

import (
	"os"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/state"
)

// listedCopyAge is how long the status names the copy of an edit.
const listedCopyAge = 24 * time.Hour

// Save keeps a copy of an edited file that perch replaces. confirmedDigest identifies the manifest that was edited, and is empty
// for a mounted file. A full disk must not prevent a repair, so an error is only logged.
func (k *Keeper) Save(file string, data []byte, confirmedDigest string) {
	k.update(func(facts *state.Edits) {
		forgetCopies(facts, file)
		saved := state.SavedEdit{File: file, Time: state.Now(), UnprovenDigest: confirmedDigest}
		if err := facts.AddCopy(k.store.Dir(), saved, data); err != nil {
			k.log.WithError(err).WithField("file", file).Warn("failed to save a copy of a manual edit")
		}
	})
}

// ListRecentCopies returns the newest copy of each file that was saved within a day.
func (k *Keeper) ListRecentCopies() (copies []state.SavedEdit) {
	k.acquire()
	defer k.lock.Unlock()
	for _, saved := range k.facts.Saved {
		copies = slices.DeleteFunc(copies, func(other state.SavedEdit) bool { return other.File == saved.File })
		if saved.UnprovenDigest = ""; time.Since(saved.Time) < listedCopyAge {
			copies = append(copies, saved)
		}
	}
	return copies
}

// FindUndoneEdit returns the edit that a confirmed manifest has replaced, unless the Pod has worked since. It returns nil for an
// edit that must not be kept.
func (k *Keeper) FindUndoneEdit(confirmed render.Manifest) *render.Manifest {
	k.acquire()
	defer k.lock.Unlock()
	i := slices.IndexFunc(k.facts.Saved, func(s state.SavedEdit) bool { return s.File == confirmed.File && s.UnprovenDigest == confirmed.Digest })
	if i < 0 {
		return nil
	}
	data, err := os.ReadFile(k.facts.Saved[i].Copy)
	if err != nil {
		return nil
	}
	edit, err := k.store.Parse(confirmed.File, data)
	if err != nil || edit.Digest == confirmed.Digest || !k.IsSafe(confirmed, edit) {
		return nil
	}
	return &edit
}

// ForgetUndoneEdit keeps FindUndoneEdit from returning the edit of a file again.
func (k *Keeper) ForgetUndoneEdit(file string) {
	k.update(func(facts *state.Edits) { forgetCopies(facts, file) })
}

func forgetCopies(facts *state.Edits, file string) {
	for i, saved := range facts.Saved {
		if saved.File == file {
			facts.Saved[i].UnprovenDigest = ""
		}
	}
}
