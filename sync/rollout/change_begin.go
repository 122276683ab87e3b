package rollout

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// begin records the change before anything is written. From here on the next start finishes it after a crash. An unfinished change is replaced: both
// start at the confirmed revision.
func (r *Rollout) begin(ctx context.Context, p *plan) (*transaction, error) {
	for _, revision := range []state.Revision{p.from, p.next} {
		if err := r.History.Stage(revision); err != nil {
			return nil, err
		}
	}
	if err := r.volumes().writeVolumes(p.arriving()); err != nil { // finish looks after the others
		return nil, fmt.Errorf("%w; nothing was changed on this node", err)
	}
	var before state.Unhealthy
	if p.policy().needsBaseline {
		before = r.baseline(ctx, p)
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if err := pass(ctx, p, r.operators()); err != nil { // again: a pull may have taken an hour, and a hold counts from its moment on
		return nil, err
	}
	stored := r.History.State()
	t := &transaction{Transaction: state.Transaction{From: p.from.Origin, To: p.next.Origin, Started: now(), Attempt: max(stored.Attempt, p.attempt),
		Adopted: p.adopted, Before: before, Overrides: p.next.Overrides, Kind: p.kind, Source: p.next.Source, Kept: p.next.Source != state.SourceGit, Trigger: r.trigger(p)}}
	if p.replaces != nil {
		r.replace(&stored, *p.replaces, t)
	}
	stored.Facts.MarkFound(r.foundFiles(p))
	stored.InProgress = new(t.Clone())
	if err := r.History.Save(stored); err != nil {
		return nil, err
	}
	r.open = new(t.Clone())
	r.logBeginning(p)
	return t, nil
}

// trigger returns what has caused a change, for the history.
func (r *Rollout) trigger(p *plan) state.Trigger {
	if hold := r.History.Holds().Node; hold != nil && hold.Revision == p.next.Digest {
		return state.Trigger{Kind: state.ByRollback, By: hold.By, For: hold.Reason}
	}
	if r.History.State().Facts.Revision(p.next.Digest).LastChange.Outcome == lifecycle.RolledBack {
		return state.Trigger{Kind: state.ByRetry}
	}
	return state.Trigger{}
}

// foundFiles returns the adopted files that perch does not own. A file of its own is adopted too, if it was upgraded by hand or a
// rollback keeps it.
func (r *Rollout) foundFiles(p *plan) []string {
	owned := r.History.Own().Files
	return slices.DeleteFunc(slices.Clone(p.adopted), func(file string) bool { return slices.Contains(owned, file) })
}

// replace makes a change take the place of an unfinished one.
func (r *Rollout) replace(stored *state.State, replaced state.Transaction, t *transaction) {
	t.inMotion = replaced.Problem() == ""
	if len(replaced.Before) > 0 || replaced.RolledBack() { // keep the baseline from before the replaced change
		t.Before = replaced.Before
	}
	t.Keeps = replaced.Keeps
	t.Etcd = replaced.Etcd
	if replaced.RolledBack() && !replaced.Back.Asked && replaced.To.Digest != t.To.Digest && !stored.Deferred.Has(replaced.To.Digest) {
		stored.Defer(state.Rejection{Origin: replaced.To, Reason: replaced.Back.Reason, RejectedAt: now()})
	}
	t.Left, t.Blames = r.readable(append(replaced.Left, replaced.To.Digest)), replaced.Blames
	if was := (&transaction{Transaction: replaced}); t.Source == state.SourceOperator && replaced.RolledBack() && r.read(was) == nil && was.isToBlame(stored.Confirmed) {
		t.Blames = append(t.Blames, replaced.To.Digest)
	}
	stored.Add((&transaction{Transaction: replaced}).record(lifecycle.Replaced))
}

func (r *Rollout) logBeginning(p *plan) {
	if len(p.adopted) > 0 {
		r.log(p.from.Origin).WithField("files", p.adopted).Info("adopted manifests that were in place")
	}
	log := r.log(p.next.Origin)
	for _, objection := range p.overridden {
		log.WithFields(logrus.Fields{"guard": objection.Guard, "of": objection.Of}).Warn("overridden by the fleet file: " + objection.Reason)
	}
	for _, objection := range p.asBefore {
		log.WithFields(logrus.Fields{"guard": objection.Guard, "of": objection.Of}).Warn("not refused, since it was so before: " + objection.Reason)
	}
	log.WithField("subject", p.next.Subject).Info("changing this node")
}

// note confirms a revision that needs no change: a commit that does not touch this node, or manifests that were found in place and match Git.
func (r *Rollout) note(p *plan) error {
	next, stored, own := p.next, r.History.State(), ownOf(p.next, p.adopted)
	confirmed := stored.Confirmed
	same := confirmed != nil && confirmed.Digest == next.Digest && confirmed.Commit == next.Commit
	if same && (next.Source != state.SourceGit || reflect.DeepEqual(own, r.History.Own()) && !stored.Deferred.Has(next.Digest)) {
		return nil
	}
	if next.Source != state.SourceGit && len(p.adopted) == 0 && !r.isAsked(p) { // a heal, and somebody has undone the edit meanwhile
		return nil
	}
	if err := errors.Join(r.History.Stage(next), r.volumes().writeVolumes(next.Manifests)); err != nil { // the volumes are missing if only the manifests were restored
		return err
	}
	found := r.foundFiles(p)
	stored.Facts.MarkFound(found)
	if len(found) > 0 && confirmed != nil && confirmed.Digest == next.Digest {
		// For an unchanged digest the files are perch's own as soon as Confirm has made its first write. After a crash at that point
		// they would not be found again.
		if err := r.History.Save(stored); err != nil {
			return err
		}
	}
	if confirmed == nil || confirmed.Digest != next.Digest { // the new revision names Pods that were already in place
		record := state.Record{Origin: next.Origin, Started: now(), Ended: now(), Outcome: lifecycle.Adopted, Kind: state.KindUpdate, Trigger: r.trigger(p)}
		if next.Source == state.SourceOperator {
			record.Kind = state.KindRollback
		}
		if confirmed != nil && len(p.adopted) == 0 { // else a rollback to the previous revision would end the adopted Pods
			record.From = confirmed.Digest
		}
		stored.Add(record)
	}
	stored.Confirmed = &next.Origin
	stored.Forgive(next.Digest) // its back-off is over, and other nodes wait until it has run here
	if err := r.History.Confirm(stored, own); err != nil {
		return err
	}
	if !same {
		r.log(next.Origin).Info("the node runs this commit already: nothing had to change")
	}
	return nil
}

// ownOf returns the files that become perch's own when a revision is confirmed: all that Git names. For a revision from the node's disk, files that
// perch has only found are left out.
func ownOf(revision state.Revision, adopted []string) state.Own {
	set := revision.Manifests
	if revision.Source != state.SourceGit {
		set = besides(set, adopted)
	}
	return state.Own{Files: files(set), Overrides: append([]nodeselect.Override(nil), revision.Overrides...)} // no overrides are nil, as they are read back
}

// baseline returns the Pods that are unhealthy before the change. Health checks are compared with it.
func (r *Rollout) baseline(ctx context.Context, p *plan) state.Unhealthy {
	inPlace := only(p.inPlace, files(p.from.Manifests)) // those that the node returns to, as they are now
	if len(inPlace) == 0 {
		return nil
	}
	unhealthy, err := r.Node.UnhealthyPods(ctx, inPlace)
	if err != nil {
		r.Log.WithError(err).Warn("how the node is before the change cannot be learnt")
		return nil
	}
	for _, file := range slices.Sorted(maps.Keys(unhealthy)) {
		r.Log.WithField("file", file).Warn("unhealthy before the change: " + unhealthy[file])
	}
	return unhealthy
}

// excused returns the files of Pods that were unhealthy before a change, and that it leaves as they are: their health says nothing about the change. If
// etcd or the API server is among them, so are the Pods that depend on it, even those that were still healthy when the change began.
func excused(t *transaction) []string {
	var files []string
	lost, touched := 0, 0 // how far down the control plane something was unhealthy, and something changes
	for _, manifest := range t.to {
		if !has(t.from, manifest) {
			touched = max(touched, highest(servesOthers, manifest))
		}
	}
	for _, manifest := range t.to {
		if t.Before[manifest.File] == "" || !has(t.from, manifest) || !t.hasRollbackTarget() {
			continue
		}
		if needs := highest(needsOthers, manifest); needs > 0 && needs <= touched {
			continue // a component that it depends on changes, so its health counts
		}
		files = append(files, manifest.File)
		lost = max(lost, highest(servesOthers, manifest))
	}
	for _, manifest := range t.to {
		needs := highest(needsOthers, manifest)
		if needs > touched && needs <= lost && has(t.from, manifest) && !slices.Contains(files, manifest.File) {
			files = append(files, manifest.File)
		}
	}
	return files
}

// Without etcd (2) the API server is not healthy, and without an API server (1) its clients exit after some seconds.
var (
	servesOthers = map[string]int{controlplane.Etcd: 2, controlplane.APIServer: 1}
	needsOthers  = map[string]int{controlplane.APIServer: 2, controlplane.ControllerManager: 1, controlplane.Scheduler: 1, controlplane.CloudControllerManager: 1}
)

// highest returns the highest rank among the components that a Pod runs.
func highest(of map[string]int, manifest render.Manifest) int {
	most := 0
	for _, c := range controlplane.Of(manifest.Pod) {
		most = max(most, of[c.Name])
	}
	return most
}
