package restore

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

// This file calls an unfinished undo off. To the restored cluster, the member has only been down for a while, so it needs
// nothing but its own data back.

// cancelCommand identifies the cancellation of an undo in the journal.
const cancelCommand = "--cancel-undo"

// cancelUndo returns this member to the restored cluster, once the operator has agreed.
func (r *Runner) cancelUndo(ctx context.Context) error {
	if !r.journal.IsUnfinished() || r.journal.Command != undoCommand {
		return operator.Refuse("there is no unfinished undo on this node")
	}
	if !r.journal.IsUndo || !r.journal.WasServed {
		return operator.Refuse("this undo can no longer be canceled; finish it with `perch etcd restore --undo`, and then restore a backup")
	}
	probes, err := r.probeCurrentMembers(ctx)
	if err != nil {
		return err
	}
	if err := checkRestoredClusterRemains(*r.journal, probes); err != nil {
		return err
	}
	next, err := newCancelJournal(*r.journal)
	if err != nil {
		return err
	}
	if next.Incoming == "" {
		r.Operator.PrintField("Data", "was not replaced yet, and stays in "+next.DataDir)
	} else {
		r.Operator.PrintField("Data", "returns from "+filepath.Join(next.DataDir, next.Incoming)+"; the data from before the restore stays in "+filepath.Join(next.DataDir, next.Original))
	}
	if isApproved, err := r.Operator.Approve("Cancel the undo, and return this node to the restored cluster?"); !isApproved {
		return err
	}
	if err := r.begin(next); err != nil {
		return err
	}
	return r.proceed(ctx)
}

// checkRestoredClusterRemains refuses to return to a cluster that no member runs, or beside which another one has formed.
func checkRestoredClusterRemains(j state.Restore, probes []etcd.ProbeResult) error {
	if err := checkOthersHaveNotFinished(j, probes); err != nil {
		return err
	}
	const advice = "finish the undo with `perch etcd restore --undo` on every member; the restored data stays in %s"
	kept := filepath.Join(j.DataDir, j.Outgoing)
	for _, probe := range probes {
		if probe.ClusterID != 0 && probe.ClusterID != j.ClusterID {
			return operator.Refuse("member %s has already left the restored cluster; "+advice, probe.Name, kept)
		}
	}
	if !slices.ContainsFunc(probes, func(probe etcd.ProbeResult) bool { return probe.ClusterID == j.ClusterID }) {
		return operator.Refuse("no member of the restored cluster answers; if they have all stopped, "+advice, kept)
	}
	return nil
}

// newCancelJournal returns the journal that reverses the swap of an undo, however far that has come.
func newCancelJournal(undo state.Restore) (state.Restore, error) {
	next := undo
	next.IsUndo = false
	next.Command = cancelCommand
	next.Started = state.Now()
	next.Phase = state.RestoreBegun
	next.Incoming = undo.Outgoing
	next.Outgoing = undo.Original
	isFound := func(has func(state.Restore, string) bool) bool {
		return has(undo, undo.Outgoing) || (undo.Phase == state.RestoreStopped && has(undo, ""))
	}
	hasRestoredWAL := func(j state.Restore, subdir string) bool { return etcd.ReadRestoreClusterID(j, subdir) == j.ClusterID }
	switch {
	case undo.Phase == state.RestoreBegun && hasDatabase(undo, "") && hasRestoredWAL(undo, ""):
		next.Incoming = ""
		next.Phase = state.RestoreMovedIn // The member may still serve, and must not be stopped.
	case !isFound(hasDatabase) || !isFound(hasRestoredWAL):
		return next, operator.Refuse("this node no longer has its data of the restored cluster in %s; %s",
			filepath.Join(undo.DataDir, undo.Outgoing), replaceMemberAdvice)
	}
	return next, nil
}

// checkMemberHasReturned returns an error until the named member has a leader in the restored cluster.
func checkMemberHasReturned(j state.Restore, probes []etcd.ProbeResult, name string) error {
	hasReturned := func(probe etcd.ProbeResult) bool {
		return probe.Name == name && probe.ClusterID == j.ClusterID && probe.HasLeader
	}
	if !slices.ContainsFunc(probes, hasReturned) {
		return errors.New("this member has no leader in the restored cluster yet; cancel the undo on every node that has started it")
	}
	return nil
}
