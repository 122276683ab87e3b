package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// observation runs the health checks of an installation.
type observation struct {
	r        *Rollout
	in       installation
	forgiven []string // the excused Pods, once a health check has failed because of them
}

// step returns nil once the next change may be made: all settled Pods are healthy. After the last change it does not wait, since the whole set is
// checked next.
func (o *observation) step(ctx context.Context, wave int, changed []string, pending []manifestdir.Change) error {
	set := settled(o.in.set, pending, wave, changed)
	if len(pending) == 0 && len(set) == len(o.in.set) {
		return o.passes(ctx)
	}
	want := health.Want{Running: set, Gone: makingWay(pending)}
	if o.in.RolledBack() {
		want.Patience = rollbackStep
	}
	err := o.checkFairly(ctx, want)
	if ctx.Err() == nil && o.in.RolledBack() {
		return nil // the health check is about the whole set, which is not in place yet
	}
	if err == nil && !o.in.RolledBack() {
		return o.r.passed(o.in.transaction, set)
	}
	i := slices.IndexFunc(pending, o.in.repairs)
	if i < 0 || !errors.As(err, new(*health.UnhealthyError)) {
		return err
	}
	if i == 0 && !o.r.canRollBack(o.in.transaction) && o.isDown(ctx, pending[0].Old) { // nothing else would ever repair it
		o.r.Log.WithError(err).WithField("pod", pending[0].Pod()).Warn("going on with this Pod: it is unhealthy, too, and may be the cause")
		return nil
	}
	return fmt.Errorf("%v; the cause may be Pod %s, which was still as an earlier change had left it", err, pending[i].Pod()) // not wrapped: the revision only backs off
}

// awaitEdited waits for Pods to end that somebody has edited or removed by hand, if they had what a change takes: the plan knows only the folder, and
// such a Pod may still hold its port. Whether the edit is healthy does not matter.
func (o *observation) awaitEdited(ctx context.Context, scan manifestdir.Scan, had render.Manifests, changes []manifestdir.Change) error {
	if o.in.ending { // those that are gone from the folder have been waited for
		had = only(had, files(scan.Of(had)))
	}
	edited := slices.DeleteFunc(had, func(old render.Manifest) bool {
		return has(scan.Pods(), old) || !slices.ContainsFunc(changes, manifestdir.Change{Old: &old, New: o.in.set.Of(old.File)}.MakesWayFor)
	})
	if len(edited) == 0 || o.in.unseen != nil {
		return nil
	}
	want := health.Want{Running: scan.Of(edited), Gone: without(edited, scan.Of(edited)), Patience: longestGrace(edited) + endingMargin}
	if err := o.r.waitForHealth(ctx, want); err != nil {
		o.r.Log.WithError(err).Debug("going on after waiting for Pods that have to make way")
	}
	return context.Cause(ctx)
}

// isDown reports whether a Pod is seen to be unhealthy, so that changing it makes nothing worse.
func (o *observation) isDown(ctx context.Context, pod *render.Manifest) bool {
	if pod == nil {
		return false
	}
	unhealthy, err := o.r.Node.UnhealthyPods(ctx, render.Manifests{*pod})
	return err == nil && unhealthy[pod.File] != ""
}

// repairs reports whether a change is about a file that a replaced transaction has written or removed.
func (t *transaction) repairs(change manifestdir.Change) bool {
	if len(t.Left) == 0 {
		return false
	}
	if change.Old == nil {
		return t.from.Of(change.File) != nil
	}
	return !has(t.from, *change.Old)
}

// passes checks each upgraded etcd by itself, before the whole set. If it is healthy, it must not be rolled back because of another Pod.
func (o *observation) passes(ctx context.Context) error {
	if o.in.RolledBack() {
		return nil
	}
	for _, manifest := range o.in.to {
		if !o.in.isIrrevocable(manifest) {
			continue
		}
		if err := o.checkFairly(ctx, health.Want{Running: render.Manifests{manifest}}); err != nil {
			return err
		}
		if err := o.r.passed(o.in.transaction, render.Manifests{manifest}); err != nil {
			return err
		}
	}
	return nil
}

// whole returns nil once the node runs the whole set, and nothing that was removed.
func (o *observation) whole(ctx context.Context) error {
	scan, err := o.r.Dir.Scan()
	if err != nil {
		return err
	}
	for _, left := range scan.Of(without(o.in.leftover, o.in.set)) {
		if was := o.in.leftover.Of(left.File); was.String() == left.String() {
			return fmt.Errorf("%s was removed, and somebody has put it back during the change", left.File)
		}
	}
	return o.checkFairly(ctx, health.Want{Running: o.in.set, Whole: true})
}

// checkFairly runs a health check. If that fails, it runs another without the excused Pods. If only these are unhealthy, the change has made nothing
// worse.
func (o *observation) checkFairly(ctx context.Context, want health.Want) error {
	want.Running = besides(want.Running, o.forgiven)
	err := o.check(ctx, want)
	var result *health.UnhealthyError
	rest := besides(want.Running, o.in.excused)
	if !errors.As(err, &result) || len(rest) == len(want.Running) {
		return err
	}
	fair := want
	fair.Running, fair.Patience = rest, recheck
	fair.Whole = want.Whole && apiServerOf(want.Running) == apiServerOf(rest) // a configured one is the same API server
	if o.check(ctx, fair) != nil {
		return err
	}
	o.forgiven = o.in.excused
	o.r.Log.WithError(err).Warn("not held against this revision: it was so before, in Pods that it does not change")
	return nil
}

func (o *observation) check(ctx context.Context, want health.Want) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	scan, err := o.r.Dir.Scan()
	if err != nil {
		return err
	}
	set := want.Running
	if want.Running, err = inPlace(scan, set); err != nil {
		return err
	}
	had := union(o.in.leftover, want.Gone)
	want.Gone = without(had, scan.Of(had)) // not only what is removed: also what comes back later, and makes way until then
	if o.in.spent {
		want.Patience = recheck
	} else {
		want.Ending = longestGrace(union(o.in.set, o.in.leftover))
	}
	unhealthy := o.r.waitForHealth(ctx, want)
	if unhealthy == nil {
		o.in.spent = false // the node has got healthy since
	}
	if scan, err = o.r.Dir.Scan(); err != nil {
		return err
	}
	if _, err := inPlace(scan, set); err != nil { // which may be why it is unhealthy, and is not held against the revision
		return err
	}
	return unhealthy
}

// inPlace returns the manifests of a set as they are in the folder. A missing or edited one is an error: the Pods may be healthy, but they are not the
// revision.
func inPlace(scan manifestdir.Scan, set render.Manifests) (render.Manifests, error) {
	found := scan.Of(set)
	for _, manifest := range set {
		if !has(found, manifest) {
			return nil, fmt.Errorf("somebody else has removed or edited %s during the change", manifest.File)
		}
	}
	return found, nil
}

func apiServerOf(set render.Manifests) string {
	if i := slices.IndexFunc(set, func(m render.Manifest) bool { return controlplane.Runs(m.Pod, controlplane.APIServer) }); i >= 0 {
		return set[i].File
	}
	return ""
}

func has(found render.Manifests, manifest render.Manifest) bool {
	candidate := found.Of(manifest.File)
	return candidate != nil && candidate.Digest == manifest.Digest
}

// settled returns the Pods that have to be healthy before the next change: those up to this wave and those just changed, unless a change to them is
// pending. Pods of later waves may be unhealthy meanwhile: the controller manager and the scheduler exit whenever the API server is down for some
// seconds.
func settled(set render.Manifests, pending []manifestdir.Change, wave int, changed []string) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool {
		return m.Wave() > wave && !slices.Contains(changed, m.File) || slices.ContainsFunc(pending, func(c manifestdir.Change) bool { return c.File == m.File })
	})
}

// makingWay returns the Pods that are out of the folder for now. If Pods take each other's ports in a ring, one is removed first and added last.
func makingWay(pending []manifestdir.Change) render.Manifests {
	var away render.Manifests
	for _, change := range pending {
		if change.Action == manifestdir.Add && change.Old != nil {
			away = append(away, *change.Old)
		}
	}
	return away
}

// mostGrace bounds what a Pod's grace adds to a deadline: one that may take a day to end must not keep a fix waiting.
const mostGrace = 15 * time.Minute

// longestGrace is the longest termination grace period among some Pods.
func longestGrace(manifests render.Manifests) time.Duration {
	var longest time.Duration
	for _, manifest := range manifests {
		grace := 30 * time.Second // Kubernetes' default
		if seconds := manifest.Pod.Spec.TerminationGracePeriodSeconds; seconds != nil {
			grace = time.Duration(min(*seconds, int64(mostGrace/time.Second))) * time.Second
		}
		longest = max(longest, grace)
	}
	return longest
}
