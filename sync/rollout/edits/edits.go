// Package edits decides which manual edits a node keeps, and saves a copy of the others.
//
// The confirmed revision has worked once, which does not prove that it works now. An edit is therefore kept if the confirmed
// manifest was last seen broken, or if a commit ahead of the node makes the same edit. The package writes no manifest.
package edits

import (
	"maps"
	"reflect"
	"slices"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// Reason completes the sentence "the edit is kept because". It is empty for an edit that is not kept.
type Reason string

// These are the reasons for keeping an edit.
const (
	ReasonBroken Reason = "the Pod did not work without it"
	ReasonPushed Reason = "a newer commit makes the same change"
)

// Advice explains how an operator can end a kept edit.
const Advice = "push the same change, or run `perch sync --repair-drift` to undo it"

// Keeper holds the facts about a node's edits. FindReason and Save may be called from any goroutine.
type Keeper struct {
	// store is used only to read files, which is safe concurrently.
	store   *state.Store
	volumes *volumes.Dir
	log     logrus.FieldLogger

	lock wait.Mutex
	// facts is nil until it has been read. It may be ahead of the disk.
	facts *state.Edits
	// ahead holds the manifests of the commits that the node has yet to apply.
	ahead []render.Manifests
}

// NewKeeper returns a Keeper.
func NewKeeper(store *state.Store, volumeDir *volumes.Dir, log logrus.FieldLogger) *Keeper {
	return &Keeper{store: store, volumes: volumeDir, log: log}
}

// FindReason returns the reason for keeping a manifest in place of the confirmed one in the same file.
func (k *Keeper) FindReason(confirmed, edit render.Manifest) Reason {
	if edit.Digest == confirmed.Digest {
		return ""
	}
	k.acquire()
	defer k.lock.Unlock()
	var reason Reason
	switch broken := k.facts.Broken[edit.File]; {
	case broken.Digest == confirmed.Digest && (!broken.IsStamped || !looksWrittenByKubeadm(edit)):
		reason = ReasonBroken
	case k.isPushed(confirmed, edit):
		reason = ReasonPushed
	}
	if reason == "" || !k.IsSafe(confirmed, edit) {
		return ""
	}
	return reason
}

// Select returns the candidates that are kept in place of a confirmed manifest.
func (k *Keeper) Select(confirmed, candidates render.Manifests) render.Manifests {
	return slices.DeleteFunc(slices.Clone(candidates), func(m render.Manifest) bool {
		base := confirmed.Of(m.File)
		return base == nil || k.FindReason(*base, m) == ""
	})
}

func (k *Keeper) isPushed(confirmed, edit render.Manifest) bool {
	if k.facts.Pushed[edit.File] == (state.PushedEdit{Digest: edit.Digest, Base: confirmed.Digest}) {
		return true
	}
	return slices.ContainsFunc(k.ahead, func(set render.Manifests) bool {
		pushed := set.Of(edit.File)
		return pushed != nil && pushed.Digest != confirmed.Digest && IsEquivalent(*pushed, edit)
	})
}

// SetAhead sets the verified revisions that the node has yet to apply. It ignores those that are blocked or backing off.
func (k *Keeper) SetAhead(stored state.State, revisions ...state.Revision) {
	k.lock.Lock()
	defer k.lock.Unlock()
	k.ahead = nil
	for _, revision := range revisions {
		if stored.Rejection(revision.Digest) == nil && !stored.Deferred.Has(revision.Digest) {
			k.ahead = append(k.ahead, revision.Manifests)
		}
	}
}

// RememberPushed records the installed edits that equal a commit ahead, so that a later commit or a restart of the agent does not
// end them. An edit under a hold is not recorded, because its commit may yet be refused before the release.
func (k *Keeper) RememberPushed(confirmed, installed render.Manifests) {
	k.update(func(facts *state.Edits) {
		maps.DeleteFunc(facts.Pushed, func(file string, edit state.PushedEdit) bool {
			return !manifestset.Contains(confirmed, render.Manifest{File: file, Digest: edit.Base})
		})
		for _, edit := range installed {
			base := confirmed.Of(edit.File)
			if base != nil && base.Digest != edit.Digest && k.isPushed(*base, edit) && !k.IsHeld(edit) {
				facts.Pushed[edit.File] = state.PushedEdit{Digest: edit.Digest, Base: base.Digest}
			}
		}
	})
}

// ForgetReverted ends the keeping of each edit whose commit was reverted, so that the newest verified commit has the confirmed
// manifest again. No later change would end such an edit.
func (k *Keeper) ForgetReverted(newest render.Manifests) {
	k.update(func(facts *state.Edits) {
		maps.DeleteFunc(facts.Pushed, func(file string, edit state.PushedEdit) bool {
			return manifestset.Contains(newest, render.Manifest{File: file, Digest: edit.Base})
		})
	})
}

// IsHeld reports whether a hold applies to a Pod.
func (k *Keeper) IsHeld(m render.Manifest) bool {
	holds := k.store.Holds()
	return holds.Node != nil || len(holds.FilterHeld([]string{m.String()})) > 0
}

// Health is what was seen of a Pod. The zero value means that it works.
type Health struct {
	IsBroken bool
	// MayBeStarting and Restarts are those of state.BrokenPod.
	MayBeStarting bool
	Restarts      int32
}

// RecordHealth records whether a Pod works with its confirmed manifest. isUnedited is called only if that is news, and must
// report whether the manifest and the mounted files are still the confirmed ones.
func (k *Keeper) RecordHealth(installed render.Manifest, seen Health, isUnedited func() bool) {
	apply := func(facts *state.Edits) {
		if seen.IsBroken {
			facts.Broken[installed.File] = state.BrokenPod{
				Digest: installed.Digest, IsStamped: installed.Stamp.Digest != "", Volumes: configmap.ReferencedDigests(installed.Data),
				MayBeStarting: seen.MayBeStarting, Restarts: seen.Restarts,
			}
			return
		}
		delete(facts.Broken, installed.File)
		forgetCopies(facts, installed.File)
	}
	k.acquire()
	_, isNews := k.preview(apply)
	k.lock.Unlock()
	if isNews && isUnedited() {
		k.update(apply)
	}
}

// ListStarting returns the files of the Pods that count as broken, but may only have been starting.
func (k *Keeper) ListStarting() (files []string) {
	k.acquire()
	defer k.lock.Unlock()
	for file, pod := range k.facts.Broken {
		if pod.MayBeStarting {
			files = append(files, file)
		}
	}
	return files
}

// RecordReady records that such a Pod is ready without any edit. It no longer counts as broken, unless it has restarted since.
func (k *Keeper) RecordReady(file string, restarts int32) {
	k.update(func(facts *state.Edits) {
		switch pod := facts.Broken[file]; {
		case !pod.MayBeStarting:
		case restarts <= pod.Restarts:
			delete(facts.Broken, file)
		default:
			pod.MayBeStarting = false
			facts.Broken[file] = pod
		}
	})
}

// Forget ends the keeping of the edits of some manifests, and of the files that their Pods mount.
func (k *Keeper) Forget(files ...string) {
	k.update(func(facts *state.Edits) {
		for _, file := range files {
			delete(facts.Broken, file)
			delete(facts.Pushed, file)
		}
	})
}

// IsMountedByBrokenPod reports whether a volume's Pod was last seen broken without any edit.
func (k *Keeper) IsMountedByBrokenPod(volume string) bool {
	k.acquire()
	defer k.lock.Unlock()
	for _, pod := range k.facts.Broken {
		if slices.Contains(pod.Volumes, volume) {
			return true
		}
	}
	return false
}

// acquire takes the lock, and reads the facts if this process has not done so.
func (k *Keeper) acquire() {
	k.lock.Lock()
	if k.facts == nil {
		k.facts = cloneFacts(state.ReadEdits(k.store.Dir()))
	}
}

// preview returns the facts after a modification, and reports whether they differ from the present ones.
func (k *Keeper) preview(modify func(*state.Edits)) (next *state.Edits, isChanged bool) {
	next = cloneFacts(*k.facts)
	modify(next)
	return next, !reflect.DeepEqual(next, k.facts)
}

// update modifies the facts. A full disk may be the incident that an operator is repairing, so an error is only logged.
func (k *Keeper) update(modify func(*state.Edits)) {
	k.acquire()
	defer k.lock.Unlock()
	next, isChanged := k.preview(modify)
	if !isChanged {
		return
	}
	k.facts = next
	if err := state.SaveEdits(k.store.Dir(), *next); err != nil {
		k.log.WithError(err).Warn("failed to record which manual edits are kept; a restart of the agent may undo them")
	}
}

// cloneFacts returns a copy whose maps are not nil.
func cloneFacts(facts state.Edits) *state.Edits {
	clone := &state.Edits{Broken: map[string]state.BrokenPod{}, Pushed: map[string]state.PushedEdit{}, Saved: slices.Clone(facts.Saved)}
	maps.Copy(clone.Broken, facts.Broken)
	maps.Copy(clone.Pushed, facts.Pushed)
	return clone
}
