package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect/window"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// installation is a set of manifests to put in place: the target of a change, or of its rollback.
type installation struct {
	*transaction
	set      render.Manifests
	leftover render.Manifests // more manifests whose files are ours: those that the set lacks are removed
	since    int              // files that this installation has written have a higher perch/attempt
	spent    bool             // an earlier try has waited for the whole deadline
	ending   bool             // what was removed before may still be ending
	excused  []string         // files of Pods that were unhealthy before and did not change
	unseen   error            // why the node cannot be observed between writes; nil: it can
}

// recheck bounds a repeated health check, after one that has used the whole deadline. rollbackStep bounds the wait for one Pod during a rollback: it
// may need the next one to get healthy. endingMargin is what the kubelet and the runtime take to end a Pod, beyond its grace period.
const (
	recheck      = 15 * time.Second
	rollbackStep = 90 * time.Second

	endingMargin = 15 * time.Second
)

// install writes a set of manifests, one Pod at a time in the order of the waves, and returns nil once all of them are healthy. It is idempotent. A file
// that is up to date is left alone, but if an earlier start of this change wrote it, its Pod has to be healthy before the next one is replaced. A
// rollback writes all files, healthy or not.
func (r *Rollout) install(ctx context.Context, in installation) error {
	if err := r.Dir.Sweep(files(union(in.set, in.leftover))...); err != nil {
		return err
	}
	scan, err := r.Dir.Scan()
	if err != nil {
		return err
	}
	in.set = activeManifests(scan, in.set, in.RolledBack())
	in.excused = slices.Concat(in.excused, in.startedStandIns(scan.Of(in.set)))
	if edited := r.editedWhileHeld(scan, in); len(edited) > 0 {
		if !in.RolledBack() && in.hasRollbackTarget() {
			return &blameless{fmt.Sprintf("somebody has changed Pod %s meanwhile, which is held; that stays, and the revision waits for `perch release --pod %[1]s`", edited[0])}
		}
		in.set, in.leftover = without(in.set, edited), without(in.leftover, edited)
	}
	changes := scan.Plan(in.set, in.leftover)
	attempt, err := r.newAttempt(scan, len(changes))
	if err != nil && !in.RolledBack() {
		return err
	}
	watch := observation{r: r, in: in}
	removed := in.ending && len(without(in.leftover, scan.Of(in.leftover))) > 0
	written := files(slices.DeleteFunc(scan.Of(in.set), func(m render.Manifest) bool { return m.Stamp.Attempt <= in.since }))
	switch {
	case len(changes) == 0 && len(written) > 0:
		err = watch.passes(ctx)
	case len(changes) > 0 && in.unseen == nil && (removed || len(written) > 0):
		err = watch.step(ctx, changes[0].Wave(), written, changes)
	default:
		err = nil
	}
	if err != nil {
		return err
	}
	if err := watch.awaitEdited(ctx, scan, besides(in.leftover, written), changes); err != nil {
		return err
	}
	if err := r.carryAll(ctx, in, &watch, changes, attempt); err != nil {
		return err
	}
	if in.unseen != nil {
		if err := r.revive(ctx, in.transaction, in.unseen); err != nil {
			r.Log.Error(err)
		}
	}
	return watch.whole(ctx)
}

// carryAll carries out the changes in order, with a health check after each.
func (r *Rollout) carryAll(ctx context.Context, in installation, watch *observation, changes []manifestdir.Change, attempt int) error {
	var failed []error
	for i, change := range changes {
		if err := r.prepareWrite(ctx, in.transaction, change); err != nil {
			return err
		}
		change.UID = r.findUpdatableUID(ctx, in, change)
		err := r.carry(ctx, in.transaction, change, attempt)
		switch {
		case err != nil && in.RolledBack():
			failed = append(failed, err)
			continue
		case err == nil && in.unseen == nil:
			err = watch.step(ctx, change.Wave(), []string{change.File}, changes[i+1:])
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(failed...)
}

// prepareWrite returns nil once a change may be written. A rollback waits for no other node, but must not put an old etcd on migrated data.
func (r *Rollout) prepareWrite(ctx context.Context, t *transaction, change manifestdir.Change) error {
	if !t.RolledBack() {
		if err := r.recordEtcdBaseline(ctx, t, change); err != nil {
			return err
		}
		return r.waitToWrite(ctx, t, change)
	}
	if !touchesEtcd(change) {
		return nil
	}
	if r.pinUpgradedEtcd(ctx, t) {
		return errEtcdPinned
	}
	return context.Cause(ctx) // a cancelled check has not decided
}

var done = map[manifestdir.Action]string{
	manifestdir.Add:     "added the manifest",
	manifestdir.Replace: "replaced the manifest",
	manifestdir.Remove:  "removed the manifest",
}

// carry carries out one change. After an old Pod has ended, the kubelet lets its successor wait for 10 to 15 s. So the manifest is written again, with a
// new attempt, at the moment the old Pod ends: the kubelet starts that one at once. A valid manifest is in place throughout, and a crash between the two
// writes only costs the wait.
//
// Nothing is written if somebody has upgraded the node, or has put another Pod into the file. That is checked just before the rename, since earlier
// steps may have taken minutes.
func (r *Rollout) carry(ctx context.Context, t *transaction, change manifestdir.Change, attempt int) error {
	untouched := func() error {
		if upgraded := r.upgraded(t); len(upgraded) > 0 {
			return meanwhile(upgraded)
		}
		return r.occupied(t, change)
	}
	write := func() error {
		if err := r.Dir.CarryIf(change, attempt, untouched); err != nil {
			return err
		}
		if change.UID != "" {
			r.mirrorState.isCurrent = false
			r.Log.WithField("pod", change.Pod()).Info("updated the manifest: the kubelet replaces containers of the running Pod")
		} else {
			r.interruptForEtcd(ctx, change)
			r.Log.WithField("pod", change.Pod()).Info(done[change.Action])
		}
		r.progress(done[change.Action] + " of " + change.Pod() + "; waiting until the node is healthy with it" + r.mayTake())
		return nil
	}
	if change.Action != manifestdir.Replace || change.Old == nil || change.UID != "" {
		return write()
	}
	ctx, cancel := context.WithTimeout(ctx, longestGrace(render.Manifests{*change.Old})+endingMargin)
	defer cancel()
	ended, err := r.waitForTermination(ctx, *change.Old, write)
	if err != nil || !ended {
		return err
	}
	if err := r.carryAgain(change, attempt+1); err != nil { // the first write stands, and costs the wait
		r.Log.WithError(err).WithField("pod", change.Pod()).Warn("the kubelet will let the new Pod wait")
	}
	return nil
}

// occupied returns an error if a file that this change adds holds another Pod by now.
func (r *Rollout) occupied(t *transaction, change manifestdir.Change) error {
	if change.New == nil || t.from.Of(change.File) != nil {
		return nil
	}
	scan, err := r.Dir.Scan()
	if err != nil {
		return err
	}
	if found := scan.Pods().Of(change.File); found != nil && found.String() != change.New.String() {
		return &blameless{fmt.Sprintf("somebody has put Pod %s into %s meanwhile, where Pod %s is to be; move that file away", found, r.Dir.Path()+"/"+change.File, change.New)}
	}
	return nil
}

// carryAgain writes a manifest once more, unless somebody has put something else there since.
func (r *Rollout) carryAgain(change manifestdir.Change, attempt int) error {
	err := r.Dir.CarryIf(change, attempt, func() error {
		scan, err := r.Dir.Scan()
		if err == nil && !has(scan.Pods(), *change.New) {
			return errMoved
		}
		return err
	})
	if errors.Is(err, errMoved) {
		return nil
	}
	return err
}

func (r *Rollout) mayTake() string {
	if r.Deadline == 0 {
		return ""
	}
	return ", which may take " + window.Span(r.Deadline)
}

func (r *Rollout) progress(step string) {
	if r.Progress != nil {
		r.Progress(step)
	}
}

// interruptForEtcd kills the API server beside an etcd whose manifest was just replaced, if that is asked for. It can serve nobody
// without etcd anyway; but as long as it listens, the kubelet waits 34 s for it to delete etcd's mirror Pod before it starts
// the new containers, and etcd waits 7 s for its connections to end. An API server that is just starting does neither.
func (r *Rollout) interruptForEtcd(ctx context.Context, change manifestdir.Change) {
	if !r.InterruptAPIServer || change.Action != manifestdir.Replace || !controlplane.Runs(change.New.Pod, controlplane.Etcd) {
		return
	}
	scan, err := r.Dir.Scan()
	if err != nil {
		return // the write meets it too
	}
	for _, manifest := range scan.Pods() {
		if !controlplane.Runs(manifest.Pod, controlplane.APIServer) {
			continue
		}
		if err := r.Node.Interrupt(ctx, manifest); err != nil {
			r.Log.WithError(err).WithField("pod", manifest.String()).Warn("the API server cannot be interrupted: etcd will be away for longer")
			continue
		}
		r.Log.WithField("pod", manifest.String()).Info("interrupted, so that etcd is back sooner")
	}
}

// newAttempt returns a perch/attempt that no file on this node has had, so that the Pod gets a new UID. With a known UID the kubelet would list a
// terminating Pod as Running and Ready. The following number is reserved for the second write in carry, which saves an fsync on etcd's disk.
func (r *Rollout) newAttempt(scan manifestdir.Scan, changes int) (int, error) {
	if changes == 0 {
		return 0, nil
	}
	state := r.History.State()
	r.attempt = max(r.attempt, state.Attempt, scan.HighestAttempt()) + 2 // the folder may know more than a state that was lost
	state.Attempt, state.InProgress = r.attempt, r.inProgress()
	return r.attempt - 1, r.History.Save(state)
}
