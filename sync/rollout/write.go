package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/upgraderepair"
)

// This file writes the manifests of an installation. After an old Pod has terminated, the kubelet delays its successor by
// 10 to 15 seconds. The manifest is therefore rewritten with a new attempt at the moment when the old Pod terminates, which
// makes the kubelet start the new Pod immediately. A valid manifest is in place throughout, and a crash between the two
// writes only brings back the delay.

var actionMessages = map[manifestdir.Action]string{
	manifestdir.Add:     "added the manifest",
	manifestdir.Replace: "replaced the manifest",
	manifestdir.Remove:  "removed the manifest",
}

func replacesPod(change manifestdir.Change) bool {
	return change.Action == manifestdir.Replace && change.Old != nil && change.UID == ""
}

// canBatchWithNext reports whether a change that is ready to be written waits for the next one, so that their old Pods
// terminate at the same time. It does not wait for a pull, during which the kubelet might remove its own images.
func (ins *installer) canBatchWithNext(
	ctx context.Context, in installation, change manifestdir.Change, pending []manifestdir.Change,
) bool {
	if in.IsRollingBack() || !replacesPod(change) || len(pending) == 0 || !canRestartTogether(change, pending[0]) {
		return false
	}
	missing, err := ins.node.FindMissingImages(ctx, findSuccessors(pending))
	return err == nil && len(missing) == 0
}

// applyBatch writes the changes in order, up to the first error, and then waits for the Pods that they replace.
func (ins *installer) applyBatch(ctx context.Context, in installation, batch []manifestdir.Change, attempt int) error {
	if !replacesPod(batch[0]) { // Only a replacement begins a longer batch.
		return ins.writeChange(ctx, in.Change, batch[0], attempt, interruption{})
	}
	interrupted, err := ins.continueDrain(ctx, in, batch[0]) // A change of etcd is alone in its batch.
	if err != nil {
		return err
	}
	ins.waiter.RunBlocking(ctx, func() { err = ins.replacePods(ctx, in.Change, batch, attempt, interrupted) })
	if err == nil {
		ins.resumeServers(ctx, in.Change, *batch[0].New, interrupted.replaced)
	}
	return err
}

// replacePods is the blocking step of applyBatch. Each change writes the later ones before it waits for its own Pod.
func (ins *installer) replacePods(
	ctx context.Context, t *ledger.Change, batch []manifestdir.Change, attempt int, interrupted interruption,
) error {
	change := batch[0]
	var laterErr error
	write := func() error {
		err := ins.waiter.writeUnlessOutdated(ctx, func() error { return ins.writeChange(ctx, t, change, attempt, interrupted) })
		if err == nil && len(batch) > 1 {
			laterErr = ins.replacePods(ctx, t, batch[1:], attempt, interruption{})
		}
		return err
	}
	if !replacesPod(change) {
		err := write()
		return cmp.Or(err, laterErr)
	}
	terminationCtx, cancel := context.WithTimeout(ctx, longestGracePeriod(render.Manifests{*change.Old})+terminationDelay)
	defer cancel()
	terminated, err := ins.node.ReplaceAndAwaitTermination(terminationCtx, *change.Old, write)
	if err != nil || !terminated {
		return cmp.Or(err, laterErr)
	}
	ins.waiter.writeLock.Lock()
	defer ins.waiter.writeLock.Unlock()
	if err := rewriteManifest(ins.dir, change, attempt+1); err != nil { // The first write remains in effect.
		ins.log.WithError(err).WithField("pod", change.Pod()).Warn("failed to rewrite the manifest; the kubelet will start the new Pod with a delay")
	}
	return laterErr
}

// writeChange applies one change to the manifest directory. It checks the file just before the rename, because earlier steps
// may have taken minutes.
func (ins *installer) writeChange(
	ctx context.Context, t *ledger.Change, change manifestdir.Change, attempt int, interrupted interruption,
) error {
	if ins.edits.checkNoNewEdit(change) == nil {
		ins.edits.saveBeforeWrite(change)
	}
	if err := ins.dir.ApplyIf(change, attempt, func() error { return ins.checkWritable(t, change) }); err != nil {
		return err
	}
	if change.UID != "" {
		ins.mirrors.isCurrent = false
		ins.log.WithField("pod", change.Pod()).Info("updated the manifest: the kubelet replaces containers of the running Pod")
	} else {
		ins.interrupt(ctx, t, interrupted)
		ins.log.WithField("pod", change.Pod()).Info(actionMessages[change.Action])
	}
	ins.waiter.reportWrite(change, t.IsRollingBack())
	ins.waiter.ReportProgress(actionMessages[change.Action] + " of " + change.Pod() + "; waiting until the node is healthy" + ins.timeoutSuffix())
	return nil
}

// checkWritable returns an error if the node was upgraded or repaired manually, or the file now defines another Pod.
func (ins *installer) checkWritable(t *ledger.Change, change manifestdir.Change) error {
	if upgrades := ins.repairer.FindConcurrentUpgrades(t); len(upgrades) > 0 {
		return upgraderepair.NewConcurrentError(upgrades)
	}
	return cmp.Or(ins.edits.checkNoNewEdit(change), ins.checkFileAvailable(t, change))
}

// checkFileAvailable returns an error if a file that the change adds now defines another Pod.
func (ins *installer) checkFileAvailable(t *ledger.Change, change manifestdir.Change) error {
	if change.New == nil || t.FromManifests.Of(change.File) != nil {
		return nil
	}
	scan, err := ins.dir.Scan()
	if err != nil {
		return err
	}
	if found := scan.Pods().Of(change.File); found != nil && found.String() != change.New.String() {
		return &ledger.BlamelessError{Reason: fmt.Sprintf("Pod %s was added to %s during the change, but that file is needed for Pod %s; move it out of the manifest directory",
			found, ins.dir.Path()+"/"+change.File, change.New)}
	}
	return nil
}

// rewriteManifest writes a manifest again, unless the file has been modified since the last write.
func rewriteManifest(dir *manifestdir.Dir, change manifestdir.Change, attempt int) error {
	err := dir.ApplyIf(change, attempt, func() error {
		scan, err := dir.Scan()
		if err == nil && !manifestset.Contains(scan.Pods(), *change.New) {
			return errDirectoryChanged
		}
		return err
	})
	if errors.Is(err, errDirectoryChanged) {
		return nil
	}
	return err
}

// timeoutSuffix returns the part of a progress message that states the health timeout.
func (ins *installer) timeoutSuffix() string {
	if ins.settings.HealthTimeout == 0 {
		return ""
	}
	return ", which may take " + duration.HumanDuration(ins.settings.HealthTimeout)
}
