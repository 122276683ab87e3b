package control

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/state"
)

// RollbackPreview describes what a rollback would undo.
type RollbackPreview struct {
	// From is the revision that the node runs, or is changing to.
	From   state.Origin `json:"from"`
	Target state.Origin `json:"target"`
	// Pods lists the Pods that differ between the two. It is empty if From is unreadable.
	Pods []string `json:"pods,omitempty"`
	// Warning explains why the previous revision may not be the intended one, and how to name it. Rollback then refuses.
	Warning string `json:"warning,omitempty"`
}

// PreviewRollback returns what Rollback would undo. It only reads the stored state.
func (n Node) PreviewRollback(to string) (RollbackPreview, error) {
	store, err := state.OpenReadOnly(n.Dir)
	if err != nil {
		return RollbackPreview{}, err
	}
	stored := store.State()
	target, err := n.selectTarget(stored, to)
	if err != nil {
		return RollbackPreview{}, err
	}
	preview := RollbackPreview{From: *cmp.Or(stored.Confirmed, &state.Origin{}), Target: target}
	if change := stored.InProgress; change != nil && change.To.Digest != target.Digest && change.To.Digest != change.From.Digest {
		preview.From = change.To
	}
	preview.Warning = n.objectToPrevious(stored, to, target)
	preview.Pods = listChangedPods(store, preview.From, target)
	return preview, nil
}

// objectToPrevious returns why a rollback must name its revision, or an empty string. to is what the operator has named.
func (n Node) objectToPrevious(stored state.State, to string, target state.Origin) string {
	held := state.ReadHolds(n.Dir, n.HoldFile).Node
	isRepeated := held != nil && held.Revision != ""
	change := stored.InProgress
	concernsChange := change != nil && (change.To.Digest == target.Digest || change.To.Digest != change.From.Digest)
	if to != "" || isRepeated || concernsChange {
		return ""
	}
	running := *cmp.Or(stored.Confirmed, &state.Origin{})
	doubt := n.doubtPrevious(stored.Facts, running, target)
	if doubt == "" {
		return ""
	}
	return fmt.Sprintf("%s. So name the commit: if that is what you want, run `perch rollback %s`; `perch history` lists the others. "+
		"To return afterward, run `perch rollback %s`, and then `perch release`.", doubt, n.nameRevision(target), running.Short())
}

// nameRevision returns the commit of a revision, or its digest if the commit would select another revision.
func (n Node) nameRevision(revision state.Origin) string {
	commit := revision.ShortCommit()
	if found, err := state.FindRevision(n.Dir, commit); commit != "" && err == nil && found.Digest == revision.Digest {
		return commit
	}
	return revision.Short()
}

// doubtPrevious returns an explanation if the previous revision does not simply undo the last push.
func (n Node) doubtPrevious(facts state.Facts, running, target state.Origin) string {
	if hasRunBefore(facts, running.Digest) {
		return fmt.Sprintf("this node has already undone %s, as after a revert, and the rollback would restore it", describeCommit(target))
	}
	newest := running
	if last, _ := state.ReadLastSync(n.Dir); last != nil && last.Newest != nil {
		newest = state.Origin{Commit: last.Newest.Commit, Subject: last.Newest.Subject}
	}
	// A stored revision names the commit that introduced it, whereas the confirmed one follows commits that change nothing.
	undone, err := state.FindRevision(n.Dir, running.Digest)
	if err != nil || undone.Commit == newest.Commit {
		return ""
	}
	return fmt.Sprintf("this node runs no change from the newest commit, %s, so the rollback would undo the earlier %s",
		describeCommit(newest), describeCommit(undone))
}

// hasRunBefore reports whether a revision is among its own predecessors.
func hasRunBefore(facts state.Facts, digest string) bool {
	previous := digest
	for range facts.Revisions {
		if previous = facts.Revision(previous).Previous; previous == digest {
			return true
		}
	}
	return false
}

// listChangedPods returns the Pods that a rollback adds, replaces or removes, or nil if a revision is unreadable.
func listChangedPods(store *state.Store, from, target state.Origin) (pods []string) {
	before, beforeErr := store.Load(from.Digest)
	after, afterErr := store.Load(target.Digest)
	if beforeErr != nil || afterErr != nil {
		return nil
	}
	for _, manifest := range after.Manifests {
		if old := before.Manifests.Of(manifest.File); old == nil || old.Digest != manifest.Digest {
			pods = append(pods, manifest.String())
		}
	}
	for _, manifest := range before.Manifests {
		if after.Manifests.Of(manifest.File) == nil && !store.State().Facts.WasFoundSince(target.Digest, manifest.File) {
			pods = append(pods, manifest.String())
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(pods)))
}

// String returns the preview as lines that are safe for a terminal.
func (p RollbackPreview) String() string {
	if p.From.Digest == p.Target.Digest {
		return fmt.Sprintf("Nothing to undo: the node already runs %s.\n", describeCommit(p.Target))
	}
	text := fmt.Sprintf("Undo:    %s\nRestore: %s\nPods:    %s\n", describeCommit(p.From), describeCommit(p.Target), cmp.Or(strings.Join(p.Pods, ", "), "none known"))
	if p.Warning != "" {
		text += "Warning: " + p.Warning + "\n"
	}
	return text
}

// describeCommit quotes the subject, so that its author cannot make it look like advice from perch.
func describeCommit(o state.Origin) string {
	return fmt.Sprintf("%s %q", o.ShortCommit(), sanitize.Text(o.Subject, maxReasonBytes))
}
