package rollout

import (
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/mounts"
	"github.com/perch-gitops/perch/sync/state"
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
				preview.Outcome = objection.outcome()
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
