package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/internal/shell"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

// This file puts the data from before a restore back. How it does that depends on what clients have seen:
//
//   - If no API server has served the restored data, the directories are swapped. That needs no peer and no temporary Pod.
//   - Otherwise the revision must rise, or a client that resumes its watch would miss every change. The only member of a
//     cluster therefore restores its kept database like a snapshot.
//   - Several members have stopped at different times, and must all be restored from the same data. They first swap their
//     directories and start without clients, so that etcd itself brings them to the newest state. They then freeze that
//     cluster, and each restores its own snapshot of it.

// undoCommand identifies an undo in the journal.
const undoCommand = "--undo"

// undo plans the return to the newest kept data, and carries it out once the operator has agreed.
func (r *Runner) undo(ctx context.Context) error {
	p, err := r.newPlan()
	if err != nil {
		return err
	}
	known := r.listKnownMembers(ctx, p)
	if p.probes, err = r.machine.Etcd.Probe(ctx, p.member.Pod, known); err != nil {
		return err
	}
	if p.probes[indexOf(known, p.name)].FrozenRevision != 0 { // Another node's undo is waiting for this member.
		return r.restore(ctx)
	}
	next, kept, err := r.newUndoJournal(p)
	if err != nil {
		return err
	}
	if err := checkOthersHaveNotFinished(next, p.probes); err != nil {
		return err
	}
	if next.WasServed = r.mayHaveServed(ctx, p); next.WasServed {
		p.known = known
		return r.undoWithHigherRevision(ctx, p, next, filepath.Join(next.DataDir, kept, memberDir, "snap", "db"))
	}
	return r.swapBack(ctx, next)
}

// newUndoJournal returns the journal that swaps the kept data back in, and the subdirectory that has its database now.
func (r *Runner) newUndoJournal(p *plan) (next state.Restore, kept string, err error) {
	if r.journal == nil {
		return next, "", operator.Refuse("there is no restore to undo on this node")
	}
	next = *r.journal
	if next.DataDir != p.journal.DataDir || etcd.IsRestoreDataReplaced(next) {
		return next, "", operator.Refuse("this member's data has been replaced or moved since restore %s, so there is nothing to undo on this node; "+
			"to return to older data, restore a backup, or the file member/snap/db of a %s-* directory in %s", next.ID, keptPrefix, next.DataDir)
	}
	if next.Command == undoCommand { // The last restore is undone already, so it is the turn of the one before.
		if next.Original = findOlderData(next); next.Original == "" {
			return next, "", operator.Refuse("there is no restore to undo on this node")
		}
		if next.IsUndo { // That undo has left the restored cluster without making a new one.
			next.ClusterID = etcd.ReadRestoreClusterID(next, "")
		}
	}
	if !hasOriginalData(next) {
		return next, "", operator.Refuse("this node has no complete data from before restore %s, and etcd must not start empty; restore a backup instead%s",
			next.ID, adviseOnOthers(next))
	}
	if hasDatabase(next, next.Original) {
		kept = next.Original
	}
	isUntouched := next.Phase == state.RestoreBegun && next.Outgoing == next.Original
	next.Phase = state.RestoreBegun
	next.IsUndo = true
	next.Command = undoCommand
	next.Started = state.Now()
	next.ConfirmedOff = nil
	next.Incoming = next.Original
	next.Outgoing = newDirName(next.DataDir, "undone")
	if isUntouched {
		next.Incoming = ""
	}
	if isUntouched && r.journal.Command == cancelCommand { // The earlier undo has already moved the restored data out.
		next.Outgoing = r.journal.Incoming
	}
	return next, kept, nil
}

// adviseOnOthers returns the way out for the other members if this one cannot take part in an undo.
func adviseOnOthers(j state.Restore) string {
	if len(j.Members) < 2 {
		return ""
	}
	return "; to undo it on the other nodes alone, stop this node's control plane, and name its member with --confirm-off there"
}

// mayHaveServed reports whether clients may have seen data of the last restore, or of an unfinished one that it has replaced.
func (r *Runner) mayHaveServed(ctx context.Context, p *plan) bool {
	j := r.journal
	if j.WasServed || j.Phase != state.RestoreMovedIn {
		return j.WasServed || j.Phase == state.RestoreFinished
	}
	// An earlier release has not recorded that it has started the clients.
	isStartedClient := func(m render.Manifest) bool {
		return m.File != p.member.File && exists(filepath.Join(r.dir.Path(), m.File))
	}
	if slices.ContainsFunc(selectControlPlane(p.manifests, p.member), isStartedClient) {
		return true
	}
	// The other nodes start their clients once the cluster is complete, even if this node's command has ended.
	probes, err := r.probeMembers(ctx, p.member)
	return len(j.Members) > 1 && (err != nil || checkClusterIsComplete(*j, probes, nil) == nil)
}

// swapBack shows the plan of an undo that begins by swapping the directories, and carries it out.
func (r *Runner) swapBack(ctx context.Context, next state.Restore) error {
	if next.Incoming == "" {
		r.Operator.PrintField("Data", "was not replaced yet, and stays in "+next.DataDir)
	} else {
		r.Operator.PrintField("Data", fmt.Sprintf("returns from %s; the restored data, with all writes since, is kept in %s",
			filepath.Join(next.DataDir, next.Incoming), filepath.Join(next.DataDir, next.Outgoing)))
	}
	switch {
	case next.WasServed:
		r.Operator.PrintField("Members", joinNames(next.Members, ", ")+" agree on the newest data that they have kept, and restore it with a higher revision")
		r.Operator.PrintField("Left out", joinNames(next.LeftOut, ", "))
		r.Operator.PrintField("Stops", "the whole control plane, until the command has run on all of those members")
	case len(next.Members) > 1:
		r.Operator.PrintField("Others", "run the same command on every node that was restored; no control plane starts before then")
	}
	if isApproved, err := r.Operator.Approve("Stop the control plane on this node, and undo the restore?"); !isApproved {
		return err
	}
	defer r.removeUnusedStaging()
	if err := r.begin(next); err != nil {
		return err
	}
	return r.proceed(ctx)
}

// undoWithHigherRevision returns to the data of the given database, which clients must not see with its own revision.
func (r *Runner) undoWithHigherRevision(ctx context.Context, p *plan, next state.Restore, database string) error {
	p.source.Location = database
	var err error
	if p.source.SnapshotInfo, err = etcd.InspectSnapshot(database); err != nil {
		return operator.Refuse("this node cannot read its data from before the restore: %v; restore a backup instead%s", err, adviseOnOthers(next))
	}
	for _, m := range next.LeftOut {
		next.ConfirmedOff = append(next.ConfirmedOff, m.Name)
	}
	p.known = mergeMembers(p.known, p.source.Members)
	if p.probes, err = r.machine.Etcd.Probe(ctx, p.member.Pod, p.known); err != nil {
		return err
	}
	isBack := func(probe etcd.ProbeResult) bool {
		return probe.Name != p.name && probe.IsRunning && probe.ClusterID != next.ClusterID && indexOf(p.source.Members, probe.Name) >= 0
	}
	if len(next.Members) == 1 && !slices.ContainsFunc(p.probes, isBack) {
		r.request.Backup = database
		r.request.Members = []string{p.name}
		r.confirmedOff = append(r.confirmedOff, next.ConfirmedOff...)
		r.undone = next.Original
		return r.restore(ctx)
	}
	if err := r.checkKeptCluster(ctx, p, &next); err != nil {
		return err
	}
	return r.swapBack(ctx, next)
}

// checkKeptCluster refuses an undo whose cluster could not form or could not be restored. It sets the members of next.
func (r *Runner) checkKeptCluster(ctx context.Context, p *plan, next *state.Restore) (err error) {
	fallback := shell.Join([]string{"perch", "etcd", "restore", p.source.Location, "--members", joinNames(next.Members, ",")})
	if p.members, err = selectMembers(listMemberEntries(p.source.Members), p.known, p.name); err != nil {
		return operator.Refuse("the data from before the restore has other members or addresses (%s); to restore this node's copy on the current members, run `%s`",
			formatMembers(p.source.Members), fallback)
	}
	next.Members, next.LeftOut = splitMembers(p.known, p.members)
	for _, m := range next.LeftOut { // The restored cluster cannot keep its quorum with these alone.
		next.ConfirmedOff = append(next.ConfirmedOff, m.Name)
	}
	if err := r.checkConfirmedNames(p); err != nil {
		return err
	}
	if off := listOff(p.members, p.probes, slices.Concat(r.confirmedOff, next.ConfirmedOff)); !hasQuorumWithout(len(p.members), off) {
		return operator.Refuse("the cluster from before the restore has no quorum without %s; to restore this node's copy of its data, run `%s`",
			strings.Join(off, " and "), fallback)
	}
	if err := r.machine.Backups.Space.Check(next.DataDir, 2*fileSize(p.source.Location)+backup.WALBytes); err != nil {
		return err
	}
	if err := r.checkContent(p, p.source.Location); err != nil {
		return err
	}
	return r.checkKubelet(ctx, p)
}

// raiseRevision follows the swap of an undo with several members. It replaces the journal with that of a restore.
func (r *Runner) raiseRevision(ctx context.Context) error {
	if err := r.freezeKeptCluster(ctx); err != nil {
		return err
	}
	defer r.removeUnusedStaging()
	p, err := r.prepare(ctx)
	if err != nil {
		return err
	}
	return r.begin(p.journal)
}

// freezeKeptCluster starts this member on its kept data, and returns once that data is frozen. The member must be stopped.
func (r *Runner) freezeKeptCluster(ctx context.Context) error {
	_, member, err := r.listManifests()
	if err != nil {
		return err
	}
	data := etcd.LocateData(member)
	// After an interruption, the others may have moved on, and this member would never get a quorum.
	if info, err := data.Inspect(); err == nil && info.FrozenRevision != 0 {
		return nil
	}
	// Every node derives the same revision from the restore that they share, however their clocks differ.
	revision := r.journal.Revision + etcd.MinRevisionBump
	restored, _ := etcd.InspectSnapshot(filepath.Join(r.journal.DataDir, r.journal.Outgoing, memberDir, "snap", "db")) // It may be damaged.
	for revision < restored.Revision+etcd.MinRevisionBump/2 {
		revision += etcd.MinRevisionBump
	}
	if err := r.startMember(ctx, member); err != nil {
		return err
	}
	kept := state.Restore{Command: undoCommand, ClusterID: data.ClusterID(), Members: r.journal.Members}
	return r.Operator.Await(ctx, 0, func() error {
		probes, err := r.probeMembers(ctx, member)
		if err != nil {
			return err
		}
		if etcd.IsRestoreDataReplaced(*r.journal) { // The node may have been reset and joined while this command was waiting.
			return operator.Permanent(errors.New("this member's data has been replaced, so its cluster is left alone"))
		}
		if slices.ContainsFunc(probes, func(probe etcd.ProbeResult) bool { return probe.Name == data.Name && probe.FrozenRevision != 0 }) {
			return nil
		}
		if err := checkOthersHaveNotFinished(*r.journal, probes); err != nil {
			return operator.Permanent(err)
		}
		if err := checkClusterIsComplete(kept, probes, r.listConfirmedOff()); err != nil {
			return err
		}
		return r.machine.Etcd.Freeze(ctx, member.Pod, revision)
	})
}

// replaceMemberAdvice is the way back for a member that has missed an undo.
const replaceMemberAdvice = "remove its member on another node, and add it again with empty data as docs/nodes.md describes"

// findOlderData returns the newest subdirectory with data that was kept before j.Original, or an empty string.
func findOlderData(j state.Restore) string {
	entries, _ := os.ReadDir(j.DataDir) // A missing directory has no data.
	for _, entry := range slices.Backward(entries) {
		if name := entry.Name(); isKeptDir(name) && name < j.Original && hasDatabase(j, name) {
			return name
		}
	}
	return ""
}

func fileSize(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}
