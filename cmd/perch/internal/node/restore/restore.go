// Package restore replaces the data of this node's etcd member at an operator's command.
//
// A restore first prepares the new data beside the old, while everything keeps running. It then records a journal, which
// suspends the agent, and works through the phases of state.Restore. Each phase can be repeated, so the same command
// continues after a failure or a kill. The manifests of the control plane are parked while etcd has no complete data, so the
// kubelet cannot start it empty, not even after a reboot. The journal ends early if something else replaces the member's data.
//
// Nodes need no connection to each other but etcd's own. They form one cluster only if they derive the same ID from the
// snapshot, the members and the revision.
package restore

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"filippo.io/age"
	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// Request holds the arguments of the command. Exactly one of Backup, FromMember, Undo and CancelUndo is set.
type Request struct {
	// Backup is the path or the name of a backup or a plain snapshot.
	Backup     string
	Identities []age.Identity
	// IdentityFiles names the files of the Identities, for the command that the other nodes run.
	IdentityFiles []string
	FromMember    bool
	Undo          bool
	CancelUndo    bool
	// IsFilesOnly gives a new machine the files of Backup, and leaves its snapshot unused.
	IsFilesOnly bool

	// Members lists the members of the new cluster as NAME or NAME=PEER-URL. It defaults to those in the snapshot.
	Members []string
	// Join is the ID that the first node has printed. It is empty on that node.
	Join string
	// ConfirmedOff lists the members that the operator knows to be off.
	ConfirmedOff []string
	// AllowedPaths lists the clean, absolute paths at or below which a new machine may also receive files.
	AllowedPaths []string
	// CommandLine holds the words of the command, for a message that repeats it.
	CommandLine  []string
	IgnoresDrill bool
	// AcceptsOldCA accepts data from before a CA rotation, which perch cannot tell from that of another cluster.
	AcceptsOldCA bool
}

// identify returns the arguments that make two requests the same. The confirmations may grow while a restore waits.
func (r Request) identify() string {
	switch {
	case r.Undo:
		return undoCommand
	case r.CancelUndo:
		return cancelCommand
	case r.FromMember:
		return "--from-member"
	default:
		return strings.Join([]string{r.Backup, strings.Join(r.Members, ","), r.Join}, " ")
	}
}

// Runner restores etcd on this node.
type Runner struct {
	// Load is called at the start, and again once a new machine has received its files.
	Load     func() (Machine, error)
	Version  string
	Operator operator.Operator
	Log      logrus.FieldLogger

	request Request
	machine Machine
	dir     *manifestdir.Dir
	// journal is the last restore on this node, or nil.
	journal *state.Restore
	// confirmedOff holds the request's confirmations, and those that an undo takes over from its restore.
	confirmedOff []string
	// undone is the subdirectory whose database an undo restores as Request.Backup, or empty.
	undone string
	// isFleetPaused is true if the restored cluster has a pause that the operator must end.
	isFleetPaused bool
	// memberStartedAt is when this command started etcd. It is zero if an earlier one did.
	memberStartedAt time.Time
}

// Run shows the plan for a request, and carries it out once the operator has agreed. A *control.ConflictError means that
// the request was refused.
func (r *Runner) Run(ctx context.Context, request Request) error {
	r.request = request
	r.confirmedOff = slices.Clone(request.ConfirmedOff)
	if err := r.load(); err != nil {
		return err
	}
	unlock, err := state.LockRestore(r.machine.Config.State.Dir)
	if errors.Is(err, state.ErrRestoreRunning) {
		return operator.Refuse("%v", err)
	}
	if err != nil {
		return err
	}
	defer unlock() //nolint:errcheck // The lock ends with the process.
	if r.journal, err = state.ReadRestore(r.machine.Config.State.Dir); err != nil {
		return err
	}
	if err := r.endReplacedJournal(ctx); err != nil {
		return err
	}
	if len(r.machine.Config.Kubelet.Restart) == 0 {
		return operator.Refuse("a restore must restart the kubelet; set kubelet.restart in the agent configuration")
	}
	if request.IsFilesOnly {
		return r.installOnlyFiles(ctx)
	}
	if request.Backup != "" && r.needsFiles() {
		if err := r.installFiles(ctx); err != nil || r.Operator.IsDryRun {
			return err
		}
	}
	if !request.Undo && !request.CancelUndo {
		manifests, _, _ := r.listManifests() // The restore reports the error.
		if err := r.checkCertificates(manifests); err != nil {
			return err
		}
	}
	if r.isEtcdHost() && request.Join == "" && !r.journal.IsUnfinished() {
		r.Operator.Reportf("First %s.", holdAdvice)
	}
	switch {
	case r.machine.KubeletErr != nil:
		return r.machine.KubeletErr
	case r.journal.IsUnfinished() && r.journal.Command == request.identify() && !r.isFileReplaced(ctx):
		return r.resume(ctx)
	case request.Undo:
		return r.undo(ctx)
	case request.CancelUndo:
		return r.cancelUndo(ctx)
	default:
		return r.restore(ctx)
	}
}

func (r *Runner) load() (err error) {
	r.machine, err = r.Load()
	r.dir = manifestdir.New(r.machine.Config.Kubelet.StaticPodPath)
	return err
}

// endReplacedJournal removes an unfinished journal whose data has been replaced. It refuses a request that refers to that
// journal, which would otherwise start again on a working cluster.
func (r *Runner) endReplacedJournal(ctx context.Context) error {
	j := r.journal
	if !j.IsUnfinished() || !(etcd.IsRestoreDataReplaced(*j) || r.hasJoinedNewerCluster(ctx)) {
		return nil
	}
	if !r.Operator.IsDryRun {
		if err := state.RemoveRestore(r.machine.Config.State.Dir); err != nil {
			return err
		}
	}
	r.journal = nil
	if r.request.Undo || r.request.CancelUndo || r.request.identify() == j.Command {
		return operator.Refuse("this member's data has been replaced since restore %s began, so there is nothing to continue or undo; "+
			"check `perch etcd status`, and run `perch release`", j.ID)
	}
	return nil
}

// hasJoinedNewerCluster recognizes replaced data that the journal of a release up to 0.5.0 cannot tell from its own.
func (r *Runner) hasJoinedNewerCluster(ctx context.Context) bool {
	_, member, err := r.listManifests()
	if err != nil || r.journal.IncomingClusterID != 0 {
		return false
	}
	probes, err := r.machine.Etcd.Probe(ctx, member.Pod, []etcd.Member{{Name: etcd.LocateData(member).Name}})
	return err == nil && isInNewerCluster(*r.journal, probes[0])
}

// restore prepares the new data, and replaces the old.
func (r *Runner) restore(ctx context.Context) error {
	p, err := r.prepare(ctx)
	defer r.removeUnusedStaging()
	if err != nil {
		return err
	}
	r.showPlan(p)
	if isApproved, err := r.Operator.Approve("Stop the control plane on this node, and replace etcd's data?"); !isApproved {
		return err
	}
	if err := r.begin(p.journal); err != nil {
		return err
	}
	return r.proceed(ctx)
}

// isFileReplaced reports whether the file of the unfinished restore now has another snapshot than the one that was prepared.
func (r *Runner) isFileReplaced(ctx context.Context) bool {
	j := r.journal
	path, _ := filepath.Abs(r.request.Backup)                                                 // A name or a URL is not in etcd's directory either.
	if r.request.Backup == "" || backup.IsWithin(path, filepath.Join(j.DataDir, memberDir)) { // The restore itself replaces that.
		return false
	}
	r.Operator.Reportf("Comparing %s with the unfinished restore.", r.request.Backup)
	hash, err := r.machine.Backups.ReadHash(ctx, r.request.Backup, r.request.Identities)
	switch {
	case err != nil && !errors.As(err, new(*archive.FormatError)):
		r.Operator.Reportf("Warning: the file cannot be read again (%v), so the restore continues with the data that it has read at %s.", err, j.Started.Format(time.RFC3339))
		return false
	case err == nil && deriveID(j.Revision, hash, etcd.ToMembers(j.Members)) == j.ID:
		return false
	default:
		r.Operator.Reportf("The file has changed since restore %s began, so this is a new restore.", j.ID)
		return true
	}
}

// resume continues the restore in the journal, to which the operator has agreed before.
func (r *Runner) resume(ctx context.Context) error {
	r.Operator.Reportf("Restore %s is unfinished on this node, and continues after the phase %s.", r.journal.ID, r.journal.Phase)
	if err := r.checkUndoCanContinue(ctx); err != nil {
		return err
	}
	if err := r.checkJournalHasQuorum(ctx); err != nil || r.Operator.IsDryRun {
		return err
	}
	defer r.removeUnusedStaging()
	return r.proceed(ctx)
}

// begin marks the data of a new journal, and records that in its first phase. If an earlier one has stopped in the middle of its
// move, that move is completed first, so that each directory holds the data of one cluster.
func (r *Runner) begin(next state.Restore) error {
	if r.journal != nil && (r.journal.Phase == state.RestoreStopped || r.journal.Phase == state.RestoreMovedOut) {
		if err := r.finishMove(); err != nil {
			return err
		}
	}
	if err := errors.Join(etcd.MarkRestoreData(next, ""), etcd.MarkRestoreData(next, next.Incoming)); err != nil {
		return err
	}
	next.IncomingClusterID = etcd.ReadRestoreClusterID(next, next.Incoming)
	r.journal = &next
	return r.advance(next.Phase)
}

func (r *Runner) advance(phase state.RestorePhase) error {
	r.journal.Phase = phase
	return state.SaveRestore(r.machine.Config.State.Dir, *r.journal)
}

// wrapUnfinished tells the operator how to go on after a failure in the middle of a restore. The result is no refusal, which
// would promise that nothing was changed.
func (r *Runner) wrapUnfinished(err error) error {
	if errors.Is(err, context.Canceled) {
		err = errors.New("interrupted")
	}
	alternative := "`perch etcd restore --undo`"
	switch {
	case r.journal.IsUndo && r.journal.WasServed:
		alternative = "`perch etcd restore --cancel-undo` while the restored cluster still answers"
	case r.request.Undo:
		alternative = "restore a backup"
	}
	return fmt.Errorf("%s; the restore is unfinished and the agent is suspended: run the same command again to continue, or %s", err.Error(), alternative)
}
