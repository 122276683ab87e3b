package rollout

import (
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/edits"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file applies the decisions of package edits to a change. A kept edit takes the place of the confirmed manifest wherever
// that would be installed. If a revision has another manifest for the Pod, the edit becomes part of the rollback target, as a
// manual upgrade does.

// keptEdits finds the edits that the node keeps.
type keptEdits struct {
	*edits.Keeper
	dir    *manifestdir.Dir
	ledger *ledger.Ledger
}

// loadConfirmed returns the confirmed manifests that perch owns. The change that needs an unreadable revision reports the error.
func (k keptEdits) loadConfirmed() render.Manifests {
	owned, _ := k.ledger.OwnedRevision()
	return owned.Manifests
}

// find returns the kept edits in the manifest directory, and those that the change in progress has replaced.
func (k keptEdits) find(scan manifestdir.Scan) render.Manifests {
	confirmed := k.loadConfirmed()
	installed := scan.Installed(confirmed)
	change := k.ledger.OpenChange()
	if change == nil {
		return k.Select(confirmed, installed)
	}
	sets := k.ledger.LoadManifestSets(*change)
	installed = slices.DeleteFunc(installed, func(m render.Manifest) bool { return manifestset.IsInAny(sets[1:], m) })
	return manifestset.Union(k.Select(confirmed, installed), k.Select(confirmed, sets[0]))
}

// findPreserved returns the kept edits that take the place of a manifest in a set. In a rollback, that may be an earlier edit.
func (k keptEdits) findPreserved(scan manifestdir.Scan, set render.Manifests, isRollback bool) render.Manifests {
	return slices.DeleteFunc(k.find(scan), func(edit render.Manifest) bool {
		desired := set.Of(edit.File)
		if desired == nil {
			return true
		}
		return !manifestset.Contains(k.loadConfirmed(), *desired) && (!isRollback || !k.IsSafe(*desired, edit))
	})
}

// rememberPushed makes the present reasons for keeping an edit outlast the commit that gives them.
func (k keptEdits) rememberPushed() {
	if scan, err := k.dir.Scan(); err == nil && k.ledger.OpenChange() == nil { // The plan reports the error.
		k.RememberPushed(k.loadConfirmed(), scan.Pods())
	}
}

// forgetAll ends every kept edit of a manifest or a mounted file, at an operator's request.
func (k keptEdits) forgetAll() {
	k.SetAhead(state.State{})
	k.Forget(manifestset.Files(k.loadConfirmed())...)
}

// checkNoNewEdit returns an error if a write would replace a kept edit that was made after the write was planned.
func (k keptEdits) checkNoNewEdit(change manifestdir.Change) error {
	scan, err := k.dir.Scan()
	if err != nil {
		return err
	}
	found := scan.Pods().Of(change.File)
	if found == nil || (change.Old != nil && change.Old.Digest == found.Digest) || !manifestset.Contains(k.find(scan), *found) {
		return nil
	}
	return &editedMeanwhileError{&ledger.BlamelessError{Reason: fmt.Sprintf("Pod %s was not changed, because it was repaired by hand in the meantime", found)}}
}

// editedMeanwhileError ends a change that was about to replace a new edit.
type editedMeanwhileError struct{ *ledger.BlamelessError }

func (e *editedMeanwhileError) Unwrap() error { return e.BlamelessError }

// saveBeforeWrite keeps a copy of an owned file, unless a stored revision has its content.
func (k keptEdits) saveBeforeWrite(change manifestdir.Change) {
	confirmed := k.loadConfirmed().Of(change.File)
	scan, err := k.dir.Scan()
	if confirmed == nil || err != nil { // The write reports the error.
		return
	}
	found := scan.Pods().Of(change.File)
	if found == nil {
		if data := k.dir.ReadInvalidFile(change.File); len(data) > 0 {
			k.Save(change.File, data, "")
		}
		return
	}
	known := append(k.ledger.ChangeManifests(), k.ledger.KnownManifestSets()...)
	if isRewrite := change.New != nil && change.New.Digest == found.Digest; !isRewrite && !manifestset.IsInAny(known, *found) {
		k.Save(change.File, found.Data, confirmed.Digest)
	}
}

// planKeptEdits puts each kept edit into the target of a plan or, if the revision changes its Pod, into the rollback target.
func (pl *planner) planKeptEdits(p *plan, scan manifestdir.Scan) {
	if p.ForceRepair {
		return
	}
	p.preservedEdits = pl.edits.findPreserved(scan, p.set, false)
	p.replacedEdits = manifestset.WithoutFilesOf(pl.edits.find(scan), p.preservedEdits)
	p.set = manifestset.Union(p.preservedEdits, p.set)
	if len(p.replacedEdits) > 0 {
		p.from.Manifests = manifestset.Union(p.replacedEdits, p.from.Manifests)
		p.from.Digest = p.from.Manifests.Digest()
	}
}

// hasSameEnds reports whether a plan starts from its own revision. An edit that already equals the revision does not count as
// that revision, which has yet to take its turn and pass its health check.
func (p *plan) hasSameEnds() bool { return p.from.Digest == p.next.Digest && len(p.replacedEdits) == 0 }

// listRecordedEdits returns the kept edits that a revision installs with the same content.
func (p *plan) listRecordedEdits() render.Manifests {
	return slices.DeleteFunc(slices.Clone(p.replacedEdits), func(edit render.Manifest) bool {
		next := p.next.Manifests.Of(edit.File)
		return next == nil || !edits.IsEquivalent(*next, edit)
	})
}

// dropFailingEdits takes the edits out of the rollback target that are kept only for the new revision's sake and do not work,
// because a rollback to those could not repair the node. It reports whether there was one.
func (k keptEdits) dropFailingEdits(p *plan, baseline state.UnhealthyPods) (hasDropped bool) {
	for _, edit := range p.listRecordedEdits() {
		confirmed := *k.loadConfirmed().Of(edit.File)
		if baseline[edit.File] == "" || k.FindReason(confirmed, edit) != edits.ReasonPushed {
			continue
		}
		k.Forget(edit.File)
		p.from.Manifests = manifestset.Union(render.Manifests{confirmed}, p.from.Manifests)
		p.from.Digest = p.from.Manifests.Digest()
		hasDropped = true
	}
	return hasDropped
}

// warnings returns a warning for each kept edit of a manifest.
func (k keptEdits) warnings() (warnings []state.Warning) {
	scan, err := k.dir.Scan()
	if err != nil {
		return nil // The sync reports the error.
	}
	confirmed := k.loadConfirmed()
	for _, edit := range scan.Installed(k.find(scan)) {
		reason := k.FindReason(*confirmed.Of(edit.File), edit)
		if reason == "" {
			continue
		}
		advice := lifecycle.Advice{Problem: fmt.Sprintf("a manual edit of Pod %s is kept, because %s", edit, reason), Fix: edits.Advice}
		if reason == edits.ReasonPushed {
			advice.Fix = "the edit stays until that commit is reverted, a commit that changes the Pod is confirmed, or you run `perch sync --repair-drift`"
		}
		warnings = append(warnings, state.NewWarnings(state.WarningEdit, advice)...)
	}
	return warnings
}
