package rollout

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/history"
)

// This file has the ways in which a change ends. Each is one durable write of the state.

// confirm makes the revision the one to return to.
func (r *Rollout) confirm(t *transaction) (Outcome, error) {
	state, own := r.History.State(), r.History.Own()
	if heals := t.Kept && t.From.Digest == t.To.Digest && len(t.Adopted) == 0; !heals || state.Confirmed == nil { // a heal may cover only a part of the confirmed revision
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

// close ends a successful rollback. The revision is blocked only if the rollback made the node healthy. If the old revision was unhealthy too, before
// the change or for a while after it, something else was to blame. If no Pod was put back, nothing was compared. In both cases the revision only backs
// off.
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
		state.Forgive(t.To.Digest) // the node may have been degraded during the rollback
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

// isToBlame reports whether a rolled back revision is to be blocked if the node gets healthy without it.
func (t *transaction) isToBlame(confirmed *history.Origin) bool {
	from := without(t.from, standInsOf(t.from)) // a stand-in that rests proves nothing
	compared := len(from) > 0 && (confirmed == nil || confirmed.Digest != t.To.Digest)
	unhealthyBefore := slices.ContainsFunc(t.to, func(m render.Manifest) bool { return t.Before[m.File] != "" && !has(t.from, m) })
	allWere := !slices.ContainsFunc(from, func(m render.Manifest) bool { return t.Before[m.File] == "" }) // what hit them may have hit a new Pod, too
	return t.Back.Blame && t.Back.Degraded == "" && compared && !unhealthyBefore && !allWere
}

// blockRevisions blocks revisions whose rollback an operator has interrupted. They were only backing off, and now the node has proved healthy without
// them.
func blockRevisions(state *history.State, digests []string) {
	for _, digest := range digests {
		if i := slices.IndexFunc(state.Deferred, func(r history.Rejection) bool { return r.Digest == digest }); i >= 0 {
			rejection := state.Deferred[i]
			rejection.Until, rejection.Tries = time.Time{}, 0
			state.Reject(rejection)
		}
	}
}

// degraded records that the rollback did not help. The change stays open: each sync checks the confirmed revision again, and a newer commit may replace
// the change.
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

// stuck leaves an unhealthy revision in place if there is none to return to. It may only be slow, so each sync checks it again.
func (r *Rollout) stuck(t *transaction, unhealthy error) (Outcome, error) {
	t.Stuck, t.Away = unhealthy.Error(), t.away()
	return Degraded, errors.Join(
		fmt.Errorf("degraded: revision %s does not get healthy, and there is no other one to return to, so it stays in place and perch keeps looking; "+
			"look at the node, or push a fix. What is wrong: %w", t.To.Short(), unhealthy), r.save(t))
}

// leave gives up a heal, because somebody upgrades the node or etcd cannot spare its member. The next poll finds the remaining edits.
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

// save records the change in progress. This process keeps it in memory even if the write fails.
func (r *Rollout) save(t *transaction) error {
	r.open = new(t.Clone())
	state := r.History.State()
	state.InProgress = new(t.Clone())
	return r.History.Save(state)
}

// end saves a state without a change in progress. The change stays open until the write succeeds.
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

// away stops the meter, and returns the API server's downtime during the change, across restarts; nil if it is not known.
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
	now.Partly = now.Partly || t.Starts > 0 || t.Problem() != "" // nothing is measured between two checks of a degraded node
	return now
}
