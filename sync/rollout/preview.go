package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout/mounts"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

// Preview describes the effect that Apply would have.
type Preview struct {
	Changes []manifestdir.Change
	// Objections lists the failed preflight checks among those that need no requests or pulls.
	Objections []*PreflightError
	InPlace    render.Manifests
	// InPlaceBlockers holds, by file name, why a Pod would be replaced although only its images change.
	InPlaceBlockers map[string]error
	// ReplacementDelay is the time between the end of a Pod and the start of its replacement.
	ReplacementDelay time.Duration

	VolumeDrift []mounts.Drift
	Warnings    []state.Warning

	// Outcome and Err are the results that Apply would return. Outcome is empty if Apply would start a change.
	Outcome lifecycle.Outcome
	Err     error
}

// Preview returns the effect that Apply would have, without changing or recording anything. It does not consult other agents.
func (r *Rollout) Preview(ctx context.Context, next state.Revision, leaveDrift bool) (Preview, error) {
	o := Standalone()
	o.LeaveDrift = leaveDrift
	if !next.Source.IsValid() {
		return Preview{}, fmt.Errorf("preview revision %s: invalid source %q", next.Short(), next.Source)
	}
	p := r.planner.planChange(next, o)
	preview := Preview{Changes: r.volumes.Attach(p.changes), InPlace: p.inPlace, Warnings: append(r.Warnings(ctx, next), r.images.Warnings()...)}
	preview.InPlaceBlockers = r.updater.findInPlaceBlockers(ctx, p)
	text, _ := r.node.KubeletVersion(ctx) // An unknown version fails to parse.
	if v, err := version.ParseMajorMinor(text); err == nil && v.LessThan(version.MajorMinor(1, 37)) {
		preview.ReplacementDelay = health.CleanupDelay
	}
	preview.VolumeDrift = r.volumes.PreviewDrift(o.LeaveDrift)
	preview.Outcome, preview.Err = r.checkReplaceable(next, o)
	for _, check := range r.preflight.preflightChecks() {
		if check.hasSideEffects || !p.needs(check.row) {
			continue
		}
		err := check.run(ctx, p)
		var objection *PreflightError
		switch {
		case errors.As(err, &objection):
			preview.Objections = append(preview.Objections, objection)
			if preview.Outcome == "" {
				preview.Outcome = objection.Outcome()
				preview.Err = objection
			}
			if p.err != nil && errors.Is(objection, p.err) { // The remaining checks need a complete plan.
				return preview, nil
			}
		case errors.Is(err, errNothingToDo):
			if preview.Outcome == "" { // Any remaining differences are drift that is kept.
				preview.Outcome = lifecycle.Unchanged
			}
			return preview, nil
		case err != nil:
			return preview, err
		}
	}
	return preview, nil
}

// RehearsalPreview describes what the rehearsal of a revision and its start tests would find.
type RehearsalPreview struct {
	Results rehearsal.Results
	// Objection is the wait for a Pod that could not start again or for a finished rehearsal, or the refusal for a kubelet
	// that has stopped. It may be nil.
	Objection *PreflightError
	// Warnings names a start test that could not run.
	Warnings []state.Warning
}

// Rehearse pulls the images of a revision and rehearses it, regardless of holds, maintenance windows and other nodes. It
// records nothing. A change that Apply would not rehearse is tested like an update, but gets no objection.
func (r *Rollout) Rehearse(ctx context.Context, next state.Revision) (preview RehearsalPreview, err error) {
	p := r.planner.planChange(next, Standalone())
	if p.err != nil {
		return preview, p.err
	}
	isSubject := r.rehearsals.isSubjectToRehearsal(p)
	p.kind = state.KindUpdate
	tester := *r.starts
	tester.waiter = previewWaiter{}
	tester.rehearsals = new(*r.rehearsals)
	tester.rehearsals.areSkipped = false

	change := r.rehearsals.planAttempt(ctx, p)
	tested := slices.DeleteFunc(slices.Clone(change.Incoming), func(m render.Manifest) bool { return !temppod.HasTest(m) })
	if err := r.node.Pull(ctx, tested); err != nil {
		return preview, err
	}
	preview.Results, err = r.rehearsals.runRehearsal(ctx, change)
	if err == nil && len(tested) > 0 {
		preview.Results, err = tester.judgeRehearsal(ctx, p, change, preview.Results)
	}
	if err == nil && isSubject && preview.Results.Failure() == nil {
		err = cmp.Or(tester.checkNodeStartsPods(ctx, p), r.rehearsals.predictWait(ctx, p, preview.Results))
	}
	objection, isObjection := errors.AsType[*PreflightError](err)
	switch {
	case !isObjection:
		return preview, err
	case p.starts.wasBusy: // That process is usually the agent, which would not have to wait for itself.
		preview.Warnings = state.NewWarnings(state.WarningRehearsal, lifecycle.Advice{
			Problem: "it is unknown whether this node can start a container, because another rehearsal is running",
			Fix:     "run the command again later",
		})
	case isSubject:
		preview.Objection = objection
	}
	return preview, nil
}
