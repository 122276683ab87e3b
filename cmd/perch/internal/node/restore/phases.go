package restore

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	// agentTimeout limits the wait for the agent to suspend itself, and stopTimeout that for the control plane to stop.
	agentTimeout = time.Minute
	stopTimeout  = 2 * time.Minute
)

// proceed works through the remaining phases of the journal.
func (r *Runner) proceed(ctx context.Context) error {
	r.printCommandForOthers()
	if err := r.replaceDataAndStart(ctx); err != nil {
		return r.wrapUnfinished(err)
	}
	// From here on, a failure does not keep the agent suspended, because only a commit may be able to repair the node.
	remaining, err := r.cleanUpCluster(ctx)
	if ctx.Err() != nil {
		return r.wrapUnfinished(ctx.Err())
	}
	if err := r.advance(state.RestoreFinished); err != nil {
		return r.wrapUnfinished(err)
	}
	r.printNextSteps(remaining)
	return err
}

func (r *Runner) replaceDataAndStart(ctx context.Context) error {
	if err := r.takeOverFromAgent(ctx); err != nil {
		return err
	}
	if r.journal.IsUndo && r.journal.WasServed {
		if err := r.replaceData(ctx); err != nil {
			return err
		}
		if err := r.raiseRevision(ctx); err != nil {
			return err
		}
	}
	if r.journal.Phase != state.RestoreMovedIn {
		if err := r.replaceData(ctx); err != nil {
			return err
		}
	}
	r.machine.Drills.RemoveLeftovers() // The manifest of a temporary Pod may have survived an error or a power loss.
	return r.startControlPlane(ctx)
}

// replaceData leaves the control plane stopped, with the incoming data in place.
func (r *Runner) replaceData(ctx context.Context) error {
	// This is repeated after an interruption, in case a manifest has been written meanwhile.
	if err := r.stopControlPlane(ctx); err != nil || r.journal.Phase == state.RestoreMovedIn {
		return err
	}
	if r.journal.Phase == state.RestoreBegun {
		if err := r.advance(state.RestoreStopped); err != nil {
			return err
		}
	}
	r.Operator.Reportf("Replacing etcd's data.")
	return r.swapData()
}

// takeOverFromAgent waits until the agent has released the state, closes its change and holds the node.
func (r *Runner) takeOverFromAgent(ctx context.Context) error {
	var store *state.Store
	var openErr error
	err := r.Operator.Await(ctx, agentTimeout, func() error {
		if store, openErr = state.Open(r.machine.Config.State.Dir); errors.Is(openErr, state.ErrLocked) {
			return errors.New("the agent has not suspended itself; if it is stuck, run `systemctl stop perch`")
		}
		return nil
	})
	if err != nil {
		return err
	}
	if openErr != nil { // No agent can start on this state, so there is nothing to close.
		r.Log.WithError(openErr).Warn("failed to open the agent's state")
	} else if err := errors.Join(r.closeChange(store), store.Close()); err != nil {
		return err
	}
	return control.Node{Dir: r.machine.Config.State.Dir, HoldFile: r.machine.Config.HoldFile, Operator: control.CurrentUser()}.HoldAfterRestore()
}

// closeChange ends the change in progress where it is. The agent would otherwise roll it back, or find that its member is in
// another cluster. The manifests that it has written stay, and count as drift.
func (r *Runner) closeChange(store *state.Store) error {
	stored := store.State()
	change := stored.InProgress
	if change == nil {
		return nil
	}
	r.Operator.Reportf("Closing the unfinished change to commit %s.", change.To.ShortCommit())
	stored.InProgress = nil
	stored.AddRecord(state.Record{
		Origin: change.To, Kind: change.Kind, From: change.From.Digest, Started: change.Started, Ended: state.Now(),
		Outcome: lifecycle.Replaced, Reason: "closed by a restore of etcd",
	})
	return store.Save(stored)
}

// stopControlPlane does not rely on the kubelet to terminate the Pods. One that has started without its API server
// terminates none, and restarts their containers until it is restarted itself.
func (r *Runner) stopControlPlane(ctx context.Context) error {
	all, member, err := r.listManifests()
	if err != nil {
		return err
	}
	if err := r.checkOnlyManifest(all, member); err != nil {
		return err
	}
	data := etcd.LocateData(member)
	if data.DatabaseDir != r.journal.DataDir+"/member/snap" {
		return fmt.Errorf("the manifest of Pod %s no longer has its data in %s", member, r.journal.DataDir)
	}
	r.Operator.Reportf("Stopping the control plane.")
	pods := selectControlPlane(all, member)
	for _, m := range pods {
		if err := r.dir.Park(m.File); err != nil {
			return err
		}
	}
	if err := r.machine.RestartKubelet(ctx); err != nil {
		return fmt.Errorf("restart the kubelet: %w", err)
	}
	return r.Operator.Await(ctx, stopTimeout, func() error {
		for _, m := range pods {
			if err := r.machine.Node.StopPod(ctx, m); err != nil {
				return err
			}
		}
		return data.CheckStopped()
	})
}

// startControlPlane starts etcd, and its clients once no member of the other cluster answers.
func (r *Runner) startControlPlane(ctx context.Context) error {
	all, member, err := r.listManifests()
	if err != nil {
		return err
	}
	if err := r.startMember(ctx, member); err != nil {
		return err
	}
	switch {
	case makesNewCluster(*r.journal):
		err = r.awaitNewCluster(ctx, member)
	case r.journal.Command == cancelCommand:
		name := etcd.LocateData(member).Name
		err = r.awaitMembers(ctx, member, func(probes []etcd.ProbeResult) error { return checkMemberHasReturned(*r.journal, probes, name) })
	}
	if err != nil {
		return err
	}
	r.Operator.Reportf("Starting the rest of the control plane.")
	for _, m := range all {
		if err := r.dir.Unpark(m.File); err != nil {
			return err
		}
	}
	return nil
}

// makesNewCluster reports whether a journal's data is a restored snapshot, rather than the member's own earlier data.
func makesNewCluster(j state.Restore) bool { return !j.IsUndo && j.Command != cancelCommand }

// awaitNewCluster returns once the restored cluster is complete and ready for clients.
func (r *Runner) awaitNewCluster(ctx context.Context, member render.Manifest) error {
	err := r.awaitMembers(ctx, member, func(probes []etcd.ProbeResult) error {
		return checkClusterIsComplete(*r.journal, probes, r.listConfirmedOff())
	})
	if err != nil {
		return err
	}
	err = r.Operator.Await(ctx, stopTimeout, func() error {
		_, err := r.machine.Etcd.DisarmAlarms(ctx, member.Pod)
		return err
	})
	if err != nil {
		return err
	}
	r.journal.WasServed = true
	return r.advance(state.RestoreMovedIn)
}

// startMember starts etcd once no member of the other cluster answers. An etcd that waits for its peers too long fails its
// startup probe, and the kubelet then restarts it ever more slowly.
func (r *Runner) startMember(ctx context.Context, member render.Manifest) error {
	if err := r.awaitMembers(ctx, member, func(probes []etcd.ProbeResult) error { return checkOtherClusterIsSilent(*r.journal, probes) }); err != nil {
		return err
	}
	if err := checkHasData(*r.journal); err != nil { // An operator may have removed it since the last attempt.
		return err
	}
	r.Operator.Reportf("Starting etcd.")
	if !exists(filepath.Join(r.dir.Path(), member.File)) {
		r.memberStartedAt = time.Now()
	}
	return r.dir.Unpark(member.File)
}
