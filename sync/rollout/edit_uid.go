package rollout

import (
	"context"
	"fmt"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/stopgate"
)

// This file makes a kept edit take effect. The kubelet ignores an edit of a manifest that has a UID, apart from new images.
// Since 1.38, it applies such an edit when a container next starts, but only if it has reached its API server.

// ActivateKeptEdits removes the UID from each kept edit whose Pod is failing, which restarts that Pod. A Pod that works must not
// stop without the checks of a change, so its edit only causes a warning.
func (r *Rollout) ActivateKeptEdits(ctx context.Context, caller Caller) {
	defer r.waiter.useCaller(caller)()
	scan, err := r.dir.Scan()
	change := r.ledger.OpenChange()
	if isChanging := change != nil && change.IsActive(); err != nil || isChanging { // The sync reports the error.
		return
	}
	for _, edit := range scan.Pods() {
		if !isIgnoredEdit(edit) || !manifestset.Contains(r.edits.find(scan), edit) || !r.installer.waitToActivate(ctx, edit) {
			continue
		}
		attempt, _ := r.ledger.NewAttempt(scan, 1) // A full disk must not prevent the write.
		r.edits.Save(edit.File, edit.Data, "")     // The write drops the operator's comments.
		log := r.log.WithField("pod", edit.String())
		if err := replaceUnlessEdited(r.dir, edit, edit, attempt); err != nil {
			log.WithError(err).Warn("failed to remove metadata.uid from a manual edit")
			continue
		}
		log.Warn("removed metadata.uid from the manual edit of a failing Pod, so that the kubelet applies the edit")
	}
}

// waitToActivate reports whether the Pod of a kept edit may restart now. An etcd member that still votes waits for its turn,
// because the operator may have made the same edit on all nodes.
func (ins *installer) waitToActivate(ctx context.Context, edit render.Manifest) bool {
	confirmed := ins.edits.loadConfirmed().Of(edit.File)
	changesOnlyImages := manifestdir.Change{Action: manifestdir.Replace, Old: confirmed, New: &edit}.CanUpdateInPlace()
	isFailing := func() bool {
		unhealthy, err := ins.node.UnhealthyPods(ctx, render.Manifests{edit})
		return err == nil && unhealthy[edit.File] != ""
	}
	if changesOnlyImages || ins.edits.IsHeld(edit) || !isFailing() {
		return false
	}
	stop := stopgate.Stop{Name: edit.String(), Old: confirmed.Pod, Next: edit.Pod}
	votes, err := ins.gate.CountVotes(ctx, stop)
	if votes.NeedsMember() || (err != nil && !ins.etcd.IsDown(ctx, *confirmed)) {
		return false
	}
	hasWaited, err := ins.gate.WaitForRemedy(ctx, stop)
	return err == nil && (!hasWaited || isFailing()) && !ins.edits.IsHeld(edit)
}

func isIgnoredEdit(m render.Manifest) bool { return m.Stamp.UID != "" && m.Stamp.Digest != m.Digest }

// uidWarnings returns a warning for each edited manifest that still has a UID, whether perch keeps the edit or not.
func (k keptEdits) uidWarnings() (warnings []state.Warning) {
	scan, err := k.dir.Scan()
	if err != nil {
		return nil // The sync reports the error.
	}
	for _, m := range scan.Pods() {
		if isIgnoredEdit(m) {
			warnings = append(warnings, state.NewWarnings(state.WarningEdit, lifecycle.Advice{
				Problem: fmt.Sprintf("the kubelet may ignore the edit of Pod %s, apart from new images, because its manifest has a UID", m),
				Fix:     "delete metadata.uid from " + m.File + ", which restarts the Pod",
			})...)
		}
	}
	return warnings
}
