package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// No is why a revision is not begun: the answer of the check that keeps it.
type No struct {
	state.Waits       // which check objects, why, and until when
	Refuses     error // why the revision is refused; nil: it only waits, for a time or for an operator
}

func (n *No) Error() string { return n.Reason }
func (n *No) Unwrap() error { return n.Refuses }

func (n *No) outcome() lifecycle.Outcome {
	if n.Refuses != nil {
		return lifecycle.Refused
	}
	return lifecycle.Held
}

// The names of the checks. The last four only refuse.
const (
	ForHold    = "hold"
	ForPodHold = "podHold"
	ForVersion = "version"
	ForWindow  = "window"
	ForEtcd    = "etcd"
	ForSlot    = "turn"
	ForStandIn = "standIn"
	ForBlocked = "blocked"
	ForGuard   = "guard"
	ForSecrets = "secrets"
	ForImages  = "images"
)

func waits(who, why string) error { return &No{Waits: state.Waits{For: who, Reason: why}} }

func refuses(who string, why error) error {
	return &No{Waits: state.Waits{For: who, Reason: why.Error()}, Refuses: why}
}

// These errors end the checks without an objection.
var (
	errNothingToDo = errors.New("the node runs this revision, or what somebody has changed by hand is left as it is")
	errMoved       = errors.New("somebody has changed the folder since this was planned")
)

// check may keep a plan from being begun. Its error is a *No, or the reason why it could not decide.
type check struct {
	ask  func(context.Context, *plan) error
	acts bool // it sends requests or takes a slot, so a preview skips it
}

// checks lists all checks in order: cheap ones first, those that keep other nodes waiting last. Images and a rollout slot may take hours, so etcd, Git
// and the folder are checked once more at the end.
func (r *Rollout) checks() []check {
	return slices.Concat(
		[]check{{ask: r.rejections}, {ask: r.folder}, {ask: r.need}},
		r.operators(),
		[]check{{ask: r.kubelet, acts: true}, {ask: r.guards}, {ask: r.secrets}, {ask: r.checkStandIns}, {ask: r.founds, acts: true}, {ask: r.pullImages, acts: true}, {ask: r.blockedElsewhere, acts: true},
			{ask: r.quorum, acts: true}, {ask: r.checkPeers, acts: true}, {ask: r.slot, acts: true}, {ask: r.snapshots, acts: true}, {ask: r.quorumByNow, acts: true}, {ask: r.checkStandIns, acts: true},
			{ask: r.git, acts: true}, {ask: r.folderByNow, acts: true}})
}

// operators are the checks that are repeated just before a change is recorded.
func (r *Rollout) operators() []check {
	return []check{{ask: r.holds}, {ask: r.versions}, {ask: r.window}}
}

// pass runs the checks, and returns the first error.
func pass(ctx context.Context, p *plan, checks []check) error {
	for _, check := range checks {
		err := check.ask(ctx, p)
		if check.acts && ctx.Err() != nil {
			return context.Cause(ctx) // a cancelled check has not decided
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Preview is what Apply would do now.
type Preview struct {
	Changes []manifestdir.Change
	Against []*No // the objections that are known without requests or pulls
	InPlace render.Manifests

	VolumeDrift []VolumeDrift
	Warnings    []state.Warning

	Outcome lifecycle.Outcome // what Apply would return without a change; empty: it would begin
	Why     error             // as Apply says it
}

// Preview returns what Apply would do, without changing or recording anything.
func (r *Rollout) Preview(ctx context.Context, next state.Revision, o Options) (Preview, error) {
	if !next.Source.IsValid() {
		return Preview{}, fmt.Errorf("preview revision %s: invalid source %q", next.Short(), next.Source)
	}
	p := r.plan(next, o)
	preview := Preview{Changes: r.volumes().withFiles(p.changes), InPlace: p.inPlace, Warnings: r.Warnings(ctx, next)}
	preview.VolumeDrift = r.volumes().previewVolumeDrift(o)
	preview.Outcome, preview.Why = r.stillOpen(next)
	for _, check := range r.checks() {
		if check.acts {
			continue
		}
		err := check.ask(ctx, p)
		var no *No
		switch {
		case errors.As(err, &no):
			preview.Against = append(preview.Against, no)
			if preview.Outcome == "" {
				preview.Outcome, preview.Why = no.outcome(), no
			}
			if p.obstacle != nil && errors.Is(no, p.obstacle) { // The remaining checks need a complete plan.
				return preview, nil
			}
		case errors.Is(err, errNothingToDo):
			if preview.Outcome == "" { // any remaining differences are edits by hand, which stay
				preview.Outcome = lifecycle.Unchanged
			}
			return preview, nil
		case err != nil:
			return preview, err
		}
	}
	return preview, nil
}

// rejections refuse what was rolled back on this node.
func (r *Rollout) rejections(_ context.Context, p *plan) error { return r.blocked(p.next.Digest) }

// blocked returns why a revision is not tried, or nil.
func (r *Rollout) blocked(digest string) error {
	stored := r.History.State()
	if rejection := stored.Rejection(digest); rejection != nil {
		return refuses(ForBlocked, fmt.Errorf("revision %s is blocked on this node since %s, and is tried again only when its content changes, or after `perch retry`. What was wrong: %s",
			rejection.Short(), rejection.RejectedAt.Format(timeFormat), rejection.Reason))
	}
	if deferral := stored.Deferral(digest, now()); deferral != nil {
		return refuses(ForBlocked, fmt.Errorf("revision %s backs off until %s, since it was rolled back on this node and is not known to be to blame; `perch retry` tries it at once. What was wrong: %s",
			deferral.Short(), deferral.Until.Format(timeFormat), deferral.Reason))
	}
	return nil
}

const timeFormat = "2006-01-02 15:04:05Z"

// Retry unblocks revisions that were rolled back, and forgets missing images and refusals of other nodes. It returns the revisions that were blocked or
// backing off.
func (r *Rollout) Retry(digests []string) ([]state.Origin, error) {
	r.pullBackoff.reset()
	r.refusal = refusal{}
	stored := r.History.State()
	var again []state.Origin
	for _, digest := range digests {
		again = append(again, stored.Retry(digest, now())...)
	}
	if len(again) == 0 {
		return nil, nil
	}
	return again, r.History.Save(stored)
}

// folder fails if no plan could be made. If a guard is the reason, the revision is refused.
func (r *Rollout) folder(_ context.Context, p *plan) error {
	if errors.As(p.obstacle, new(*guard.Error)) {
		return refuses(ForGuard, p.obstacle)
	}
	return p.obstacle
}

// need ends the checks if there is nothing to change. A node that is held at another revision keeps that one, even if the manifests are the same: two
// revisions may differ only in files that perch has found.
func (r *Rollout) need(ctx context.Context, p *plan) error {
	switch {
	case len(p.changes) == 0 && p.from.Digest == p.next.Digest && (p.replaces == nil || len(p.versions) == 0), // else the change in progress has to end
		p.LeaveDrift && p.kind == state.KindDriftRepair,
		p.restores && len(p.undoes()) > 0: // all else is put right
		if held := r.holds(ctx, p); held != nil && r.isWhereHeld(p.next) {
			return held
		}
		return errNothingToDo
	}
	return nil
}

// isWhereHeld reports whether the node runs what an operator holds it at, and that is another revision.
func (r *Rollout) isWhereHeld(next state.Revision) bool {
	hold, confirmed := r.History.Holds().Node, r.History.State().Confirmed
	return hold != nil && confirmed != nil && hold.Revision == confirmed.Digest && confirmed.Digest != next.Digest
}

// folderByNow asks for a new plan if somebody has changed the folder during the other checks.
func (r *Rollout) folderByNow(_ context.Context, p *plan) error {
	if now := r.plan(p.next, p.Options); now.obstacle != nil || now.inPlace.Digest() != p.inPlace.Digest() {
		return errMoved
	}
	return nil
}

// git polls once more, for a revision that may have waited for hours.
func (r *Rollout) git(ctx context.Context, p *plan) error {
	if p.Current == nil {
		return nil
	}
	return p.Current(ctx, p.next)
}
