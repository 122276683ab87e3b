package rollout

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/history"
)

// This file holds what becomes of a change. Each is one durable write of the state.

// confirm makes the revision the one to return to.
func (r *Rollout) confirm(t *transaction) (Outcome, error) {
	state, own := r.History.State(), r.History.Own()
	if heals := t.Kept && t.From.Digest == t.To.Digest && len(t.Adopted) == 0; !heals || state.Confirmed == nil { // else it may be about a part of what is confirmed
		state.Confirmed = &t.To
		own = ownOf(history.Revision{Manifests: t.to, Overrides: t.Overrides, Kept: t.Kept}, t.Adopted)
	}
	state.InProgress, state.Evidence = nil, r.Node.Evidence()
	state.Forgive(t.To.Digest)
	blockRevisions(&state, t.Blames)
	state.Add(t.record(string(Confirmed)))
	if err := r.end(state, own); err != nil {
		return Interrupted, fmt.Errorf("the revision runs, but that could not be recorded; the next sync tries again: %w", err)
	}
	r.log(t.To).Info("confirmed: the node runs this revision")
	return Confirmed, r.History.Prune()
}

// close ends a change that is back where it came from. The revision is blocked only if the rollback made the node
// healthy. If the old revision was unhealthy for a while too, or had been before the change, something else was to blame; and if nothing was put back that could have been
// unhealthy, nothing was compared. Then the revision only backs off.
func (r *Rollout) close(t *transaction) (Outcome, error) {
	if err := r.stageEnds(t); err != nil {
		return Interrupted, fmt.Errorf("the node is back where it came from, but that could not be recorded; the next sync tries again: %w", err)
	}
	state := r.History.State()
	blocks := t.isToBlame(state.Confirmed)
	state.InProgress, state.Evidence = nil, r.Node.Evidence()
	switch {
	case state.Confirmed == nil || state.Confirmed.Commit == "":
		state.Confirmed = &t.From // what was found is proved to be healthy by now
	case t.Keeps != nil:
		state.Confirmed = t.Keeps
	}
	rejection := history.Rejection{Origin: t.To, Reason: t.Back.Reason, RejectedAt: now(), Unhealthy: t.Back.Blame}
	switch {
	case blocks:
		state.Reject(rejection)
	case t.Back.Asked:
		state.Forgive(t.To.Digest) // the node may have been unhealthy on the way back
	default:
		state.Defer(rejection)
	}
	blockRevisions(&state, t.Blames)
	record := t.record(string(RolledBack))
	record.Blamed = blocks
	state.Add(record)
	if err := r.end(state, r.History.Own()); err != nil {
		return Interrupted, fmt.Errorf("the node is back at its confirmed revision, but that could not be recorded; the next sync tries again: %w", err)
	}
	r.log(t.From).WithField("blocked", blocks).Info("rolled back: the node runs its confirmed revision again")
	return RolledBack, errors.Join(fmt.Errorf("revision %s of commit %s was rolled back: %s", t.To.Short(), t.To.ShortCommit(), t.Back.Reason),
		r.History.Prune())
}

// isToBlame reports whether the revision of a change that is rolled back is, should the node get healthy without it.
func (t *transaction) isToBlame(confirmed *history.Origin) bool {
	from := without(t.from, standInsOf(t.from)) // a stand-in that rests proves nothing
	compared := len(from) > 0 && (confirmed == nil || confirmed.Digest != t.To.Digest)
	unhealthyBefore := slices.ContainsFunc(t.to, func(m render.Manifest) bool { return t.Before[m.File] != "" && !has(t.from, m) })
	allWere := !slices.ContainsFunc(from, func(m render.Manifest) bool { return t.Before[m.File] == "" }) // what hit them may have hit a new Pod, too
	return t.Back.Blame && t.Back.Degraded == "" && compared && !unhealthyBefore && !allWere
}

// blockRevisions blocks revisions from which the node only backs off, since their way back was let go for what an operator wanted: it is healthy without them now.
func blockRevisions(state *history.State, digests []string) {
	for _, digest := range digests {
		if i := slices.IndexFunc(state.Deferred, func(r history.Rejection) bool { return r.Digest == digest }); i >= 0 {
			rejection := state.Deferred[i]
			rejection.Until, rejection.Tries = time.Time{}, 0
			state.Reject(rejection)
		}
	}
}

// degraded records that the rollback did not help. The change stays open: each sync looks again whether the confirmed
// revision is healthy by now, and a newer commit may replace the change.
func (r *Rollout) degraded(t *transaction, unhealthy error) (Outcome, error) {
	first := t.Back.Degraded == ""
	t.Away = t.away()
	t.Back.Degraded = unhealthy.Error()
	r.open = new(t.Clone())
	state := r.History.State()
	state.InProgress = new(t.Clone())
	if first || !state.Deferred.Has(t.To.Digest) {
		state.Defer(history.Rejection{Origin: t.To, Reason: t.Back.Reason, RejectedAt: now(), Unhealthy: t.Back.Blame})
	}
	err := r.History.Save(state)
	return Degraded, errors.Join(
		fmt.Errorf("degraded: the confirmed revision %s is back in place, but the node is unhealthy with it too; look at the node, or push a fix; "+
			"revision %s, tried before, is not blocked for it, and is tried again later. What is wrong: %w\nWhy it was rolled back: %s",
			t.From.Short(), t.To.Short(), unhealthy, t.Back.Reason), err)
}

// stuck keeps a revision in place that is unhealthy, where there is nothing else to return to. It may be slow, and looking
// on costs nothing.
func (r *Rollout) stuck(t *transaction, unhealthy error) (Outcome, error) {
	t.Stuck, t.Away = unhealthy.Error(), t.away()
	return Degraded, errors.Join(
		fmt.Errorf("degraded: revision %s does not get healthy, and there is no other one to return to, so it stays in place and perch keeps looking; "+
			"look at the node, or push a fix. What is wrong: %w", t.To.Short(), unhealthy), r.save(t))
}

// leave ends a change that only undid what somebody did by hand, since an upgrade came in between or etcd cannot spare its member.
// What is left to be put right the next poll finds.
func (r *Rollout) leave(t *transaction, why error) (Outcome, error) {
	state := r.History.State()
	state.InProgress = nil
	state.Add(t.record(history.Replaced))
	return Held, errors.Join(why, r.end(state, r.History.Own()))
}

// interrupted leaves the change for the next start. Being asked to stop is no fault, so this start does not count.
func (r *Rollout) interrupted(t *transaction) (Outcome, error) {
	t.Starts, t.Away = 0, t.away()
	err := errors.Join(fmt.Errorf("stopped in the middle of the change to revision %s; the next start goes on with it", t.To.Short()), r.save(t))
	return Interrupted, err
}

// save records a change as it stands. This process goes by it even if the disk refuses it.
func (r *Rollout) save(t *transaction) error {
	r.open = new(t.Clone())
	state := r.History.State()
	state.InProgress = new(t.Clone())
	return r.History.Save(state)
}

// end records a state without a change in progress. Until the disk has it, that stays open.
func (r *Rollout) end(state history.State, own history.Own) error {
	if err := r.History.Confirm(state, own); err != nil {
		return err
	}
	r.open = nil
	return nil
}

// record says what became of a change, for people.
func (t *transaction) record(outcome string) history.Record {
	record := history.Record{Origin: t.To, From: t.From.Digest, Started: t.Started, Ended: now(), Outcome: outcome, Away: t.away(), Trigger: t.Trigger}
	record.Resumed = t.Starts
	if t.Back != nil {
		record.Reason = t.Back.Reason
	}
	if outcome == string(Confirmed) && t.From.Digest == t.To.Digest {
		record.Outcome = history.Healed
	}
	return record
}

// away ends the measuring, and is what has been measured of a change so far, by this start of the agent and those before; nil
// if that is nothing.
func (t *transaction) away() *history.Away {
	if t.metered == nil {
		return t.Away
	}
	measured := t.metered()
	if !measured.Known {
		return t.Away
	}
	now := &history.Away{Total: history.InSeconds(measured.Total), Longest: history.InSeconds(measured.Longest)}
	if before := t.Away; before != nil {
		now.Total, now.Longest, now.Partly = now.Total+before.Total, max(now.Longest, before.Longest), before.Partly
	}
	now.Partly = now.Partly || t.Starts > 0 || t.Problem() != "" // between two looks at one that is unhealthy nobody asks
	return now
}
