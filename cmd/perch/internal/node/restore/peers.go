package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/shell"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file decides from the probes of the other members whether an unfinished restore can continue.

// probeMembers returns a result for each of the journal's members, followed by those that are left out.
func (r *Runner) probeMembers(ctx context.Context, member render.Manifest) ([]etcd.ProbeResult, error) {
	return r.machine.Etcd.Probe(ctx, member.Pod, etcd.ToMembers(slices.Concat(r.journal.Members, r.journal.LeftOut)))
}

// awaitMembers waits without a limit, because the operator may still have to run the command on other nodes.
func (r *Runner) awaitMembers(ctx context.Context, member render.Manifest, check func([]etcd.ProbeResult) error) error {
	return r.Operator.Await(ctx, 0, func() error {
		probes, err := r.probeMembers(ctx, member)
		if err != nil {
			return err
		}
		err = check(probes)
		if exit := r.describeMemberExit(ctx, member, probes); err != nil && exit != "" {
			return fmt.Errorf("%w; on this node, %s", err, exit)
		}
		return err
	})
}

// describeMemberExit returns why this node's etcd has exited since the restore started it, or "".
func (r *Runner) describeMemberExit(ctx context.Context, member render.Manifest, probes []etcd.ProbeResult) string {
	name := etcd.LocateData(member).Name
	isRunning := slices.ContainsFunc(probes, func(probe etcd.ProbeResult) bool { return probe.Name == name && probe.IsRunning })
	if isRunning || !exists(filepath.Join(r.dir.Path(), member.File)) {
		return ""
	}
	component, _ := controlplane.Find(member.Pod, controlplane.Etcd)
	exits, _ := r.machine.Drills.Node.ExitedContainers(ctx, member) // The wait goes on without a cause.
	exit, hasExited := exits[component.Container.Name]
	if !hasExited || exit.Code == 0 || exit.FinishedAt.Before(r.memberStartedAt) {
		return ""
	}
	return "etcd " + temppod.DescribeExit(exit)
}

func (r *Runner) listConfirmedOff() []string {
	return slices.Concat(r.confirmedOff, r.journal.ConfirmedOff)
}

// probeCurrentMembers is like probeMembers, with the manifest that this node has for its member now.
func (r *Runner) probeCurrentMembers(ctx context.Context) ([]etcd.ProbeResult, error) {
	_, member, err := r.listManifests()
	if err != nil {
		return nil, err
	}
	return r.probeMembers(ctx, member)
}

// checkJournalHasQuorum refuses to continue a restore once the operator has confirmed that too many of its members are off.
func (r *Runner) checkJournalHasQuorum(ctx context.Context) error {
	j := r.journal
	if len(r.confirmedOff) == 0 || (j.IsUndo && !j.WasServed) {
		return nil
	}
	probes, err := r.probeCurrentMembers(ctx)
	if err != nil {
		return err
	}
	members := etcd.ToMembers(j.Members)
	off := listOff(members, probes, r.listConfirmedOff())
	if r.request.Undo && !hasQuorumWithout(len(members), off) {
		database := filepath.Join(j.DataDir, memberDir, "snap", "db")
		if kept := cmp.Or(j.Incoming, "."); j.IsUndo && hasDatabase(*j, kept) {
			database = filepath.Join(j.DataDir, kept, memberDir, "snap", "db")
		}
		return operator.Refuse("the cluster has no quorum without %s; to restore this node's copy of its data, run `%s`", strings.Join(off, " and "),
			shell.Join([]string{"perch", "etcd", "restore", database, "--members", joinOthers(members, off), "--confirm-off", strings.Join(off, ",")}))
	}
	return checkQuorum(members, off)
}

// checkUndoCanContinue refuses to stop anything for an undo that the other members have finished. Once the kept data is in
// place, it may be frozen, and this member can then still follow them.
func (r *Runner) checkUndoCanContinue(ctx context.Context) error {
	if !r.journal.IsUndo || r.journal.Phase == state.RestoreMovedIn {
		return nil
	}
	probes, err := r.probeCurrentMembers(ctx)
	if err != nil {
		return err
	}
	return checkOthersHaveNotFinished(*r.journal, probes)
}

// checkOthersHaveNotFinished refuses an undo whose cluster has been succeeded by another.
func checkOthersHaveNotFinished(j state.Restore, probes []etcd.ProbeResult) error {
	for _, probe := range probes {
		if isInNewerCluster(j, probe) {
			return operator.Refuse("the other nodes have finished an undo or a restore without this one, as member %s shows; %s", probe.Name, replaceMemberAdvice)
		}
	}
	return nil
}

// isInNewerCluster reports whether a member is in a cluster that a later restore or undo has made. Each of them starts above the
// revisions of all earlier data.
func isInNewerCluster(j state.Restore, probe etcd.ProbeResult) bool {
	return probe.ClusterID != j.ClusterID && probe.Revision >= j.Revision
}

// checkOtherClusterIsSilent returns an error while a member of the cluster that is being replaced answers.
func checkOtherClusterIsSilent(j state.Restore, probes []etcd.ProbeResult) error {
	var names []string
	for _, probe := range probes {
		isRestored := probe.ClusterID == j.ClusterID
		isLeftOut := slices.ContainsFunc(j.LeftOut, func(m state.EtcdMember) bool { return m.Name == probe.Name })
		isOld := !isRestored && (probe.ClusterID != 0 || (isLeftOut && probe.IsRunning))
		if (j.IsUndo && isRestored) || (!j.IsUndo && isOld) {
			names = append(names, probe.Name)
		}
	}
	switch list := strings.Join(names, " and "); {
	case len(names) == 0:
		return nil
	case j.IsUndo:
		return fmt.Errorf("the restored cluster still answers on %s; run `perch etcd restore --undo` there; if a node refuses that, stop its control plane, "+
			"and repeat this command with --confirm-off NAME", list)
	default:
		return fmt.Errorf("the old cluster still answers on %s; run %s there, or stop its control plane", list, describeCommand(j))
	}
}

// checkClusterIsComplete returns an error until each member has a leader in the journal's cluster. A member that does not
// answer may be cut off with the old data, so only the operator can say that it is off.
func checkClusterIsComplete(j state.Restore, probes []etcd.ProbeResult, confirmedOff []string) error {
	if err := checkOtherClusterIsSilent(j, probes); err != nil {
		return err
	}
	var missing []string
	for _, probe := range probes[:len(j.Members)] {
		isOff := !probe.IsRunning && slices.Contains(confirmedOff, probe.Name)
		if !isOff && (probe.ClusterID != j.ClusterID || !probe.HasLeader) {
			missing = append(missing, probe.Name)
		}
	}
	switch {
	case len(missing) == 0:
		return nil
	case len(missing) == len(j.Members):
		return errors.New("etcd does not serve yet; if this lasts, check its log with `crictl logs`, and that the command runs on most members")
	default:
		return fmt.Errorf("the cluster lacks %s; run %s there; if a node is off for good, interrupt this command and repeat it with --confirm-off NAME",
			strings.Join(missing, " and "), describeCommand(j))
	}
}

func describeCommand(j state.Restore) string {
	if j.Command == undoCommand {
		return "`perch etcd restore --undo`"
	}
	return "the restore"
}
