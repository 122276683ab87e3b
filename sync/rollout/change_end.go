package rollout

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// This file has the ways in which a change ends. Each is one durable write of the state.

// confirm makes the revision the one to return to.
func (r *Rollout) confirm(t *transaction) (lifecycle.Outcome, error) {
	stored, own := r.History.State(), r.History.Own()
	if heals := t.Source != state.SourceGit && t.Kind.IsRestore() && len(t.Adopted) == 0; !heals || stored.Confirmed == nil { // a heal may cover only a part of the confirmed revision
		stored.Confirmed = &t.To
		own = ownOf(state.Revision{Manifests: t.to, Overrides: t.Overrides, Source: t.Source}, t.Adopted)
	}
	stored.InProgress, stored.Evidence = nil, r.Node.Evidence()
	stored.Forgive(t.To.Digest)
	blockRevisions(&stored, t.Blames)
	stored.Add(t.record(lifecycle.Confirmed))
	if err := r.end(stored, own); err != nil {
		return lifecycle.Interrupted, fmt.Errorf("the revision runs, but that could not be recorded; the next sync tries again: %w", err)
	}
	r.log(t.To).Info("confirmed: the node runs this revision")
	return lifecycle.Confirmed, r.History.Prune()
}

// close ends a successful rollback. The revision is blocked only if the rollback made the node healthy. If the old revision was unhealthy too, before
// the change or for a while after it, something else was to blame. If no Pod was put back, nothing was compared. In both cases the revision only backs
// off.
func (r *Rollout) close(t *transaction) (lifecycle.Outcome, error) {
	if err := r.stageEnds(t); err != nil {
		return lifecycle.Interrupted, fmt.Errorf("the node is back where it came from, but that could not be recorded; the next sync tries again: %w", err)
	}
	stored := r.History.State()
	blocks := t.isToBlame(stored.Confirmed)
	stored.InProgress, stored.Evidence = nil, r.Node.Evidence()
	switch {
	case stored.Confirmed == nil || stored.Confirmed.Commit == "":
		stored.Confirmed = &t.From // what was found is proved to be healthy by now
	case t.Keeps != nil:
		stored.Confirmed = t.Keeps
	}
	rejection := state.Rejection{Origin: t.To, Reason: t.Back.Reason, RejectedAt: now(), Unhealthy: t.Back.Blame}
	switch {
	case blocks:
		stored.Reject(rejection)
	case t.Back.Asked:
		stored.Forgive(t.To.Digest) // the node may have been degraded during the rollback
	default:
		stored.Defer(rejection)
	}
	blockRevisions(&stored, t.Blames)
	record := t.record(lifecycle.RolledBack)
	record.Blamed = blocks
	stored.Add(record)
	if err := r.end(stored, r.History.Own()); err != nil {
		return lifecycle.Interrupted, fmt.Errorf("the node is back at its confirmed revision, but that could not be recorded; the next sync tries again: %w", err)
	}
	r.log(t.From).WithField("blocked", blocks).Info("rolled back: the node runs its confirmed revision again")
	return lifecycle.RolledBack, errors.Join(fmt.Errorf("revision %s of commit %s was rolled back: %s", t.To.Short(), t.To.ShortCommit(), t.Back.Reason),
		r.History.Prune())
}

// isToBlame reports whether a rolled back revision is to be blocked if the node gets healthy without it.
func (t *transaction) isToBlame(confirmed *state.Origin) bool {
	from := without(t.from, standInsOf(t.from)) // a stand-in that rests proves nothing
	compared := len(from) > 0 && (confirmed == nil || confirmed.Digest != t.To.Digest)
	unhealthyBefore := slices.ContainsFunc(t.to, func(m render.Manifest) bool { return t.Before[m.File] != "" && !has(t.from, m) })
	allWere := !slices.ContainsFunc(from, func(m render.Manifest) bool { return t.Before[m.File] == "" }) // what hit them may have hit a new Pod, too
	return t.Back.Blame && t.Back.Degraded == "" && compared && !unhealthyBefore && !allWere
}

// blockRevisions blocks revisions whose rollback an operator has interrupted. They were only backing off, and now the node has proved healthy without
// them.
func blockRevisions(stored *state.State, digests []string) {
	for _, digest := range digests {
		if i := slices.IndexFunc(stored.Deferred, func(r state.Rejection) bool { return r.Digest == digest }); i >= 0 {
			rejection := stored.Deferred[i]
			rejection.Until, rejection.Tries = time.Time{}, 0
			stored.Reject(rejection)
		}
	}
}

// degraded records that the rollback did not help. The change stays open: each sync checks the confirmed revision again, and a newer commit may replace
// the change.
func (r *Rollout) degraded(t *transaction, unhealthy error) (lifecycle.Outcome, error) {
	first := t.Back.Degraded == ""
	t.Away = t.away()
	t.Back.Degraded = unhealthy.Error()
	r.open = new(t.Clone())
	stored := r.History.State()
	stored.InProgress = new(t.Clone())
	if first || !stored.Deferred.Has(t.To.Digest) {
		stored.Defer(state.Rejection{Origin: t.To, Reason: t.Back.Reason, RejectedAt: now(), Unhealthy: t.Back.Blame})
	}
	err := r.History.Save(stored)
	return lifecycle.Degraded, errors.Join(
		fmt.Errorf("degraded: the confirmed revision %s is back in place, but the node is unhealthy with it too; look at the node, or push a fix; "+
			"revision %s, tried before, is not blocked for it, and is tried again later. What is wrong: %w\nWhy it was rolled back: %s",
			t.From.Short(), t.To.Short(), unhealthy, t.Back.Reason), err)
}

// stuck leaves an unhealthy revision in place if there is none to return to. It may only be slow, so each sync checks it again.
func (r *Rollout) stuck(t *transaction, unhealthy error) (lifecycle.Outcome, error) {
	t.Stuck, t.Away = unhealthy.Error(), t.away()
	return lifecycle.Degraded, errors.Join(
		fmt.Errorf("degraded: revision %s does not get healthy, and there is no other one to return to, so it stays in place and perch keeps looking; "+
			"look at the node, or push a fix. What is wrong: %w", t.To.Short(), unhealthy), r.save(t))
}

// leave gives up a heal, because somebody upgrades the node or etcd cannot spare its member. The next poll finds the remaining edits.
func (r *Rollout) leave(t *transaction, why error) (lifecycle.Outcome, error) {
	stored := r.History.State()
	stored.InProgress = nil
	stored.Add(t.record(lifecycle.Replaced))
	return lifecycle.Held, errors.Join(why, r.end(stored, r.History.Own()))
}

// interrupted leaves the change for the next start. Being asked to stop is no fault, so this start does not count.
func (r *Rollout) interrupted(t *transaction) (lifecycle.Outcome, error) {
	t.Starts, t.Away = 0, t.away()
	err := errors.Join(fmt.Errorf("stopped in the middle of the change to revision %s; the next start goes on with it", t.To.Short()), r.save(t))
	return lifecycle.Interrupted, err
}

// save records the change in progress. This process keeps it in memory even if the write fails.
func (r *Rollout) save(t *transaction) error {
	r.open = new(t.Clone())
	stored := r.History.State()
	stored.InProgress = new(t.Clone())
	return r.History.Save(stored)
}

// end saves a state without a change in progress. The change stays open until the write succeeds.
func (r *Rollout) end(stored state.State, own state.Own) error {
	if err := r.History.Confirm(stored, own); err != nil {
		return err
	}
	r.open = nil
	return nil
}

// record says what became of a change, for people.
func (t *transaction) record(outcome lifecycle.Outcome) state.Record {
	record := state.Record{Origin: t.To, Kind: t.Kind, From: cmp.Or(t.OriginalFrom, t.From.Digest), Started: t.Started, Ended: now(), Outcome: outcome, Away: t.away(), Trigger: t.Trigger}
	record.Resumed = t.Starts
	if t.Back != nil {
		record.Reason = t.Back.Reason
	}
	if outcome == lifecycle.Confirmed && t.Kind.IsRestore() {
		record.Outcome = lifecycle.Healed
	}
	return record
}

// away stops the meter, and returns the API server's downtime during the change, across restarts; nil if it is not known.
func (t *transaction) away() *state.Away {
	if t.metered == nil {
		return t.Away
	}
	measured := t.metered()
	if !measured.Known {
		return t.Away
	}
	now := &state.Away{Total: state.InSeconds(measured.Total), Longest: state.InSeconds(measured.Longest)}
	if before := t.Away; before != nil {
		now.Total, now.Longest, now.Partly = now.Total+before.Total, max(now.Longest, before.Longest), before.Partly
	}
	now.Partly = now.Partly || t.Starts > 0 || t.Problem() != "" // nothing is measured between two checks of a degraded node
	return now
}
