// Package restore replaces the data of this node's etcd member at an operator's command.
//
// A restore first prepares the new data beside the old, while everything keeps running. It then records a journal, which
// suspends the agent, and works through the phases of state.Restore. Each phase can be repeated, so the same command
// continues after a failure or a kill. The manifests of the control plane are parked while etcd has no complete data, so the
// kubelet cannot start it empty, not even after a reboot.
//
// Nodes need no connection to each other but etcd's own. They form one cluster only if they derive the same ID from the
// snapshot, the members and the revision.
package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"filippo.io/age"
	"github.com/gofrs/flock"
	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/internal/headroom"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// Request holds the arguments of the command. Exactly one of Backup, FromMember and Undo is set.
type Request struct {
	// Backup is the path or the name of a backup or a plain snapshot.
	Backup     string
	Identities []age.Identity
	// IdentityFiles names the files of the Identities, for the command that the other nodes run.
	IdentityFiles []string
	FromMember    bool
	Undo          bool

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
	IsDryRun     bool
}

// identify returns the arguments that make two requests the same. The confirmations may grow while a restore waits.
func (r Request) identify() string {
	switch {
	case r.Undo:
		return "--undo"
	case r.FromMember:
		return "--from-member"
	default:
		return strings.Join([]string{r.Backup, strings.Join(r.Members, ","), r.Join}, " ")
	}
}

// Operator is the person who runs the command.
type Operator interface {
	// Show displays one fact of a plan.
	Show(label, text string)
	// Say reports progress.
	Say(format string, args ...any)
	// Confirm returns an error unless the operator agrees to the plan.
	Confirm(question string) error
}

// Runner restores etcd on this node.
type Runner struct {
	// LoadConfig returns the valid part of the agent configuration even if it returns an error.
	LoadConfig func() (config.AgentConfiguration, error)
	Version    string
	Operator   Operator
	Log        logrus.FieldLogger

	request Request
	config  config.AgentConfiguration
	backups *backup.Manager
	dir     *manifestdir.Dir
	// journal is the last restore on this node, or nil.
	journal *state.Restore
}

// Run shows the plan for a request, and carries it out once the operator has agreed. A *control.ConflictError means that
// the request was refused.
func (r *Runner) Run(ctx context.Context, request Request) error {
	r.request = request
	configErr := r.loadConfig()
	if configErr != nil && !config.LacksOnlyTheKubelet(configErr) {
		return &assembly.ConfigError{Err: configErr}
	}
	unlock, err := r.lock()
	if err != nil {
		return err
	}
	defer unlock() //nolint:errcheck // The lock ends with the process.
	if r.journal, err = state.ReadRestore(r.config.State.Dir); err != nil {
		return err
	}
	if len(r.config.Kubelet.Restart) == 0 {
		return refuse("a restore must restart the kubelet; set kubelet.restart in the agent configuration")
	}
	if request.Backup != "" && r.isNewMachine() {
		if err := r.installFiles(ctx); err != nil || request.IsDryRun {
			return err
		}
	} else if configErr != nil {
		return &assembly.ConfigError{Err: configErr}
	}
	switch {
	case r.journal.IsUnfinished() && r.journal.Command == request.identify():
		return r.resume(ctx)
	case request.Undo:
		return r.undo(ctx)
	default:
		return r.restore(ctx)
	}
}

func (r *Runner) loadConfig() error {
	var configErr, err error
	r.config, configErr = r.LoadConfig()
	r.dir = manifestdir.New(r.config.Kubelet.StaticPodPath)
	if r.backups, err = assembly.NewBackupManager(r.config, r.Version, r.Log); err != nil {
		return err
	}
	r.backups.Space = headroom.Disk{HasNoReserve: true}
	return configErr
}

// lock excludes another restore. The agent may still be running.
func (r *Runner) lock() (unlock func() error, err error) {
	if err := os.MkdirAll(r.config.State.Dir, 0o700); err != nil {
		return nil, err
	}
	lock := flock.New(filepath.Join(r.config.State.Dir, "restore.lock"))
	isLocked, err := lock.TryLock()
	if err == nil && !isLocked {
		err = refuse("another `perch etcd restore` is running on this node")
	}
	return lock.Unlock, err
}

// restore prepares the new data, and replaces the old.
func (r *Runner) restore(ctx context.Context) error {
	p, err := r.prepare(ctx)
	defer r.removeUnusedStaging()
	if err != nil {
		return err
	}
	r.showPlan(p)
	if r.request.IsDryRun {
		r.Operator.Say("This was a dry run, and nothing was changed.")
		return nil
	}
	if err := r.Operator.Confirm("Stop the control plane on this node, and replace etcd's data?"); err != nil {
		return err
	}
	if err := r.begin(p.journal); err != nil {
		return err
	}
	r.sayCommandForOthers()
	return r.proceed(ctx)
}

// resume continues the restore in the journal, to which the operator has agreed before.
func (r *Runner) resume(ctx context.Context) error {
	r.Operator.Say("Restore %s is unfinished on this node, and continues after the phase %s.", r.journal.ID, r.journal.Phase)
	if r.request.IsDryRun {
		return nil
	}
	r.sayCommandForOthers()
	return r.proceed(ctx)
}

// undo puts the data from before the last restore back.
func (r *Runner) undo(ctx context.Context) error {
	if r.journal == nil || r.journal.IsUndo {
		return refuse("there is no restore to undo on this node")
	}
	next := *r.journal
	next.IsUndo = true
	next.Command = r.request.identify()
	next.Started = now()
	next.Phase = state.RestoreBegun
	next.Incoming = next.Original
	next.Outgoing = r.newDirName("undone")
	isUntouched := r.journal.Phase == state.RestoreBegun && r.journal.Outgoing == r.journal.Original
	if isUntouched {
		next.Incoming = ""
	}
	if !hasOriginalData(*r.journal) {
		return refuse("this node has no complete data from before restore %s, and etcd must not start empty; restore a backup instead", next.ID)
	}
	if isUntouched {
		r.Operator.Show("Data", "was not replaced yet, and stays in "+next.DataDir)
	} else {
		r.Operator.Show("Data", fmt.Sprintf("returns from %s; the restored data, with all writes since, is kept in %s",
			filepath.Join(next.DataDir, next.Incoming), filepath.Join(next.DataDir, next.Outgoing)))
	}
	if len(next.Members) > 1 {
		r.Operator.Show("Others", "run the same command on every node that was restored; no control plane starts before then")
	}
	if r.request.IsDryRun {
		r.Operator.Say("This was a dry run, and nothing was changed.")
		return nil
	}
	if err := r.Operator.Confirm("Stop the control plane on this node, and undo restore " + next.ID + "?"); err != nil {
		return err
	}
	defer r.removeUnusedStaging()
	if err := r.begin(next); err != nil {
		return err
	}
	return r.proceed(ctx)
}

// begin records a new journal. If an earlier one has stopped in the middle of its move, that move is completed first, so
// that each directory holds the data of one cluster.
func (r *Runner) begin(next state.Restore) error {
	if r.journal != nil && (r.journal.Phase == state.RestoreStopped || r.journal.Phase == state.RestoreMovedOut) {
		if err := r.swapData(); err != nil {
			return err
		}
	}
	r.journal = &next
	return r.advance(state.RestoreBegun)
}

func (r *Runner) advance(phase state.RestorePhase) error {
	r.journal.Phase = phase
	return state.SaveRestore(r.config.State.Dir, *r.journal)
}

// listManifests returns the parked and the installed manifests, and among them that of the etcd member.
func (r *Runner) listManifests() (all render.Manifests, member render.Manifest, err error) {
	scan, err := r.dir.Scan()
	if err != nil {
		return nil, member, err
	}
	parked, err := r.dir.ListParked()
	if err != nil {
		return nil, member, err
	}
	// A manifest that was written since its namesake was parked replaces that.
	all = append(scan.Pods(), slices.DeleteFunc(parked, func(m render.Manifest) bool { return scan.Pods().Of(m.File) != nil })...)
	member, err = etcd.SelectMember(all)
	return all, member, err
}

func refuse(format string, args ...any) error {
	return &control.ConflictError{Reason: fmt.Sprintf(format, args...)}
}

// wrapUnfinished tells the operator how to go on after a failure in the middle of a restore.
func wrapUnfinished(err error) error {
	if errors.Is(err, context.Canceled) {
		err = errors.New("interrupted")
	}
	return fmt.Errorf("%w; the restore is unfinished and the agent is suspended: run the same command again to continue, or `perch etcd restore --undo`", err)
}
