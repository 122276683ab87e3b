package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	pollInterval = 500 * time.Millisecond
	// agentTimeout limits the wait for the agent to suspend itself, and stopTimeout that for the control plane to stop.
	agentTimeout = time.Minute
	stopTimeout  = 2 * time.Minute
	// quietDelay is how long a wait lasts before its reason is reported.
	quietDelay = 3 * time.Second
)

// proceed works through the remaining phases of the journal.
func (r *Runner) proceed(ctx context.Context) error {
	node, err := health.New(assembly.HealthConfig(r.config))
	if err != nil {
		return wrapUnfinished(err)
	}
	defer node.Close() //nolint:errcheck // It closes only connections.
	if err := r.replaceData(ctx, node); err != nil {
		return wrapUnfinished(err)
	}
	if err := r.startControlPlane(ctx); err != nil {
		return wrapUnfinished(err)
	}
	// From here on, a failure does not keep the agent suspended, because only a commit may be able to repair the node.
	todo, err := r.cleanUpCluster(ctx, node)
	if ctx.Err() != nil {
		return wrapUnfinished(ctx.Err())
	}
	if err := r.advance(state.RestoreFinished); err != nil {
		return wrapUnfinished(err)
	}
	r.sayNextSteps(todo)
	return err
}

func (r *Runner) replaceData(ctx context.Context, node *health.Node) error {
	if err := r.takeOverFromAgent(ctx); err != nil {
		return err
	}
	if r.journal.Phase == state.RestoreMovedIn {
		return nil
	}
	// This is repeated after an interruption, in case a manifest has been written meanwhile.
	if err := r.stopControlPlane(ctx, node); err != nil {
		return err
	}
	if r.journal.Phase == state.RestoreBegun {
		if err := r.advance(state.RestoreStopped); err != nil {
			return err
		}
	}
	r.Operator.Say("Replacing etcd's data.")
	return r.swapData()
}

// takeOverFromAgent waits until the agent has released the state, closes its change and holds the node.
func (r *Runner) takeOverFromAgent(ctx context.Context) error {
	var store *state.Store
	var openErr error
	err := r.await(ctx, agentTimeout, func() error {
		if store, openErr = state.Open(r.config.State.Dir); errors.Is(openErr, state.ErrLocked) {
			return errors.New("the agent has not suspended itself; if it is an older release, run `systemctl stop perch`")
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
	_, err = assembly.NewControlNode(r.config).Hold("", "a restore of etcd also rewinds the fleet's pauses and blocks")
	return err
}

// closeChange ends the change in progress where it is. The agent would otherwise roll it back, or find that its member is in
// another cluster. The manifests that it has written stay, and count as drift.
func (r *Runner) closeChange(store *state.Store) error {
	stored := store.State()
	change := stored.InProgress
	if change == nil {
		return nil
	}
	r.Operator.Say("Closing the unfinished change to commit %s.", change.To.ShortCommit())
	stored.InProgress = nil
	stored.AddRecord(state.Record{
		Origin: change.To, Kind: change.Kind, From: change.From.Digest, Started: change.Started, Ended: now(),
		Outcome: lifecycle.Replaced, Reason: "closed by a restore of etcd",
	})
	return store.Save(stored)
}

// selectControlPlane returns the Pods that use the member, and the member itself. A second etcd keeps running.
func selectControlPlane(all render.Manifests, member render.Manifest) render.Manifests {
	return slices.DeleteFunc(slices.Clone(all), func(m render.Manifest) bool {
		isClient := func(c controlplane.Component) bool { return c.Name != controlplane.Etcd }
		return m.File != member.File && !slices.ContainsFunc(controlplane.Detect(m.Pod), isClient)
	})
}

// stopControlPlane does not rely on the kubelet to terminate the Pods. One that has started without its API server
// terminates none, and restarts their containers until it is restarted itself.
func (r *Runner) stopControlPlane(ctx context.Context, node *health.Node) error {
	all, member, err := r.listManifests()
	if err != nil {
		return err
	}
	data := etcd.LocateData(member)
	if data.DatabaseDir != r.journal.DataDir+"/member/snap" {
		return fmt.Errorf("the manifest of Pod %s no longer has its data in %s", member, r.journal.DataDir)
	}
	r.Operator.Say("Stopping the control plane.")
	pods := selectControlPlane(all, member)
	for _, m := range pods {
		if err := r.dir.Park(m.File); err != nil {
			return err
		}
	}
	if err := kubelet.Restart(ctx, r.config.Kubelet.Restart); err != nil {
		return fmt.Errorf("restart the kubelet: %w", err)
	}
	return r.await(ctx, stopTimeout, func() error {
		for _, m := range pods {
			if err := node.StopPod(ctx, m); err != nil {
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
	j := r.journal
	awaitMembers := func(check func(state.Restore, []etcd.Sighting, []string) error) error {
		return r.await(ctx, 0, func() error {
			sightings, err := r.backups.Etcd.Probe(ctx, member.Pod, etcd.ToMembers(slices.Concat(j.Members, j.LeftOut)))
			if err != nil {
				return err
			}
			return check(*j, sightings, r.request.ConfirmedOff)
		})
	}
	// An etcd that waits for its peers too long fails its startup probe, and the kubelet then restarts it ever more slowly.
	if err := awaitMembers(checkOtherClusterIsSilent); err != nil {
		return err
	}
	r.Operator.Say("Starting etcd.")
	if err := r.dir.Unpark(member.File); err != nil {
		return err
	}
	if !j.IsUndo {
		if err := awaitMembers(checkClusterIsComplete); err != nil {
			return err
		}
		err := r.await(ctx, stopTimeout, func() error {
			_, err := r.backups.Etcd.DisarmAlarms(ctx, member.Pod)
			return err
		})
		if err != nil {
			return err
		}
	}
	r.Operator.Say("Starting the rest of the control plane.")
	for _, m := range all {
		if err := r.dir.Unpark(m.File); err != nil {
			return err
		}
	}
	return nil
}

// checkOtherClusterIsSilent returns an error while a member of the cluster that is being replaced answers.
func checkOtherClusterIsSilent(j state.Restore, sightings []etcd.Sighting, _ []string) error {
	var names []string
	for _, seen := range sightings {
		isRestored := seen.ClusterID == j.ClusterID
		isLeftOut := slices.ContainsFunc(j.LeftOut, func(m state.EtcdMember) bool { return m.Name == seen.Name })
		isOld := !isRestored && (seen.ClusterID != 0 || (isLeftOut && seen.IsRunning))
		if (j.IsUndo && isRestored) || (!j.IsUndo && isOld) {
			names = append(names, seen.Name)
		}
	}
	switch {
	case len(names) == 0:
		return nil
	case j.IsUndo:
		return fmt.Errorf("the restored cluster still answers on %s; run `perch etcd restore --undo` there", strings.Join(names, " and "))
	default:
		return fmt.Errorf("the old cluster still answers on %s; run the restore there, or stop its control plane", strings.Join(names, " and "))
	}
}

// checkClusterIsComplete returns an error until each member has a leader in the restored cluster. A member that does not
// answer may be cut off with the old data, so only the operator can say that it is off.
func checkClusterIsComplete(j state.Restore, sightings []etcd.Sighting, confirmedOff []string) error {
	if err := checkOtherClusterIsSilent(j, sightings, nil); err != nil {
		return err
	}
	var missing []string
	for _, seen := range sightings[:len(j.Members)] {
		isOff := !seen.IsRunning && slices.Contains(confirmedOff, seen.Name)
		if !isOff && (seen.ClusterID != j.ClusterID || !seen.HasLeader) {
			missing = append(missing, seen.Name)
		}
	}
	switch {
	case len(missing) == 0:
		return nil
	case len(missing) == len(j.Members):
		return errors.New("etcd does not serve yet; if this lasts, check its log with `crictl logs`, and that most members have been restored")
	default:
		return fmt.Errorf("the restored cluster lacks %s; run the restore there; if a node is off for good, interrupt this command and repeat it with --confirm-off NAME",
			strings.Join(missing, " and "))
	}
}

// await repeats check until it returns nil, and reports each reason that lasts. A timeout of zero means no limit.
func (r *Runner) await(ctx context.Context, timeout time.Duration, check func() error) error {
	started := time.Now()
	var reported, previous string
	for since := started; ; {
		err := check()
		if err == nil || (timeout > 0 && time.Since(started) > timeout) {
			return err
		}
		if err.Error() != previous {
			previous = err.Error()
			since = time.Now()
		}
		if previous != reported && time.Since(since) >= quietDelay && ctx.Err() == nil {
			reported = previous
			r.Operator.Say("Waiting: %s.", reported)
		}
		if !wait.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}
