package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/perch-gitops/perch/sync/history"
	"github.com/perch-gitops/perch/sync/rollout"
)

// An operator steers a node by what is held (history.Holds), which is read anew at each decision, and by asking for revisions
// to be tried again. A hold counts from the moment it is on the disk: it waits for no change in progress, and stops none.
// A rollback ends the observation of a change that goes forward.

var errSteered = errors.New("an operator wants another revision")

// steering is what other goroutines want of the one that uses the agent.
type steering struct {
	mutex   sync.Mutex
	steered bool                    // since the sync in progress has looked at the holds
	cancel  context.CancelCauseFunc // of what was begun last; nil before that. It does nothing once that has ended
	next    request
}

// request is what somebody wants of one sync.
type request struct {
	retry   bool   // images that could not be had are asked for again
	alone   bool   // it does not wait for other nodes
	putBack bool   // it undoes what somebody has changed by hand
	commit  string // it goes by this one, which was prepared last, and does not ask Git; empty: it does
}

// options are what a request means for a change.
func (a *Agent) options(q request) rollout.Options {
	o := rollout.Options{PutsBack: q.putBack, LeaveDrift: a.leavesDrift(q), Current: a.current}
	if a.Fleet != nil {
		o.RollsBack = a.tellRollback
		if !q.alone {
			o.Acquire, o.Against = a.acquire, a.against
		}
	}
	return o
}

// Steer makes a sync in progress look again at which revision an operator holds the node at. Any goroutine may call it.
func (a *Agent) Steer() {
	s := &a.steering
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.steered = true
	if s.cancel != nil {
		s.cancel(errSteered)
	}
}

// Retry has the next sync ask again for images that could not be had. Which revisions are to be tried again is on the disk, see
// history.AskRetry: those that stood on the node's lists when the operator asked, and none that is rolled back after it. Any goroutine may call it.
func (a *Agent) Retry() { a.steering.want(func(q *request) { q.retry = true }) }

// GoAlone has the next sync not wait for this node's rollout slot. Any goroutine may call it.
func (a *Agent) GoAlone() { a.steering.want(func(q *request) { q.alone = true }) }

// PutBack has the next sync undo what somebody has changed by hand, versions of the control plane included. Any goroutine may call it.
func (a *Agent) PutBack() { a.steering.want(func(q *request) { q.putBack = true }) }

// want changes what is wanted of the next sync.
func (s *steering) want(change func(*request)) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	change(&s.next)
}

// look begins a look at what the operator wants, besides what he has wanted of this sync before.
func (s *steering) look(before request) request {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	q := s.next
	q.alone, q.putBack, q.commit = q.alone || before.alone, q.putBack || before.putBack, before.commit
	s.next, s.steered = request{}, false
	return q
}

// wasSteered reports whether the operator wants something else since the last look.
func (s *steering) wasSteered() bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.steered
}

// attend has Steer cancel what is being done from now on.
func (s *steering) attend(cancel context.CancelCauseFunc) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.cancel = cancel
	if s.steered {
		cancel(errSteered)
	}
}

// obey does what an operator wants before anything else: revisions are to be tried again, or a node in the middle of a change is to go to another revision.
// That one replaces a change that goes forward: to return first could take a whole deadline, and restarts Pods once more. What was in the way of that is said
// after the change has returned. One that is on its way back is let go for it once its images are there; see pollForFix. It reports whether the revision was begun.
func (a *Agent) obey(ctx context.Context, q request) (begun bool, outcome rollout.Outcome, err error) {
	state := a.History.State()
	if err := a.tryAgain(q.retry); err != nil && state.InProgress == nil { // else the change comes to its end first: it may be what has filled the disk
		return true, rollout.Failed, err
	}
	if state.InProgress == nil {
		return false, rollout.Unchanged, nil
	}
	hold := a.History.Holds().Node
	if hold == nil || hold.Revision == "" || state.InProgress.To.Digest == hold.Revision {
		return false, rollout.Unchanged, nil
	}
	if !state.InProgress.RolledBack() && !state.ReturnsTo(hold.Revision) && hold.File == "" {
		outcome, err := a.attended(ctx, q, a.stay)
		if a.steering.wasSteered() { // which has ended it: the next look at what he wants comes at once
			return true, outcome, err
		}
		if a.ordered() != hold.Revision { // he has released the node meanwhile
			return false, rollout.Unchanged, nil
		}
		if change := a.History.State().InProgress; change == nil || change.To.Digest == hold.Revision {
			a.staying.report(ctx, a.Log, outcome, err)
			return true, outcome, err
		}
	}
	_, err = a.Rollout.RollBack(fmt.Sprintf("an operator wants revision %s", history.Origin{Digest: hold.Revision}.Short()))
	a.turning.report(ctx, a.Log, rollout.Failed, err)
	return false, rollout.Unchanged, nil // a change that cannot be rolled back comes to its end
}

// tryAgain forgets what stands against revisions that an operator wants to be tried again. The note of it goes last, since a crash must not
// lose it. One that the disk keeps is done once, not at each sync: that would try a bad revision for ever.
func (a *Agent) tryAgain(images bool) error {
	digests := a.toRetry()
	if !images && len(digests) == 0 {
		return nil
	}
	again, err := a.Rollout.Retry(digests)
	if err != nil {
		return err
	}
	for _, origin := range again {
		a.Log.WithField("digest", origin.Short()).WithField("commit", origin.ShortCommit()).Info("may be tried again, as asked")
	}
	if err := a.History.ForgetRetries(digests); err != nil {
		a.retried = append(a.retried, digests...)
		a.Log.WithError(err).Error("the note of what is tried again cannot be removed: until it is, a retry of the same does nothing")
	}
	return nil
}

// toRetry are the digests of those revisions. Where an operator of the fleet wants that, the agent notes it after a sync, and nobody asks for the next one.
func (a *Agent) toRetry() []string {
	return slices.DeleteFunc(a.History.Retries(), func(digest string) bool { return slices.Contains(a.retried, digest) })
}

// resume finishes what was interrupted.
func (a *Agent) resume(ctx context.Context, q request) (rollout.Outcome, error) {
	return a.Rollout.Resume(ctx, a.options(q))
}

// ordered returns the digest of the revision that an operator holds the node at; empty if there is none.
func (a *Agent) ordered() string {
	if hold := a.History.Holds().Node; hold != nil {
		return hold.Revision
	}
	return ""
}

// stay brings the node to the revision that an operator holds it at. Unchanged means that it is there, or that there is none.
func (a *Agent) stay(ctx context.Context, q request) (rollout.Outcome, error) {
	hold := a.History.Holds().Node
	confirmed := a.History.State().Confirmed
	if hold == nil || hold.Revision == "" || confirmed != nil && confirmed.Digest == hold.Revision && a.History.State().InProgress == nil {
		return rollout.Unchanged, nil
	}
	if tried, err := a.triedSince(*hold); tried || err != nil {
		return rollout.Unchanged, err
	}
	revision, err := a.History.Load(hold.Revision)
	if err != nil {
		return rollout.Failed, fmt.Errorf("%w; roll back to another revision, or `perch release`", err)
	}
	revision.Overrides, a.last.Commit = hold.Overrides, revision.Commit
	o := a.options(q)
	o.Current = func(context.Context, history.Revision) error { // its images may have taken an hour
		if a.ordered() != hold.Revision {
			return errOther
		}
		return nil
	}
	outcome, err := a.Rollout.Apply(ctx, revision, o)
	if errors.Is(err, errOther) {
		return a.stay(ctx, q)
	}
	return outcome, err
}

// triedSince reports whether the revision of a hold was tried since it was ordered, and the node unhealthy with it: each further try
// would be an outage on a node that is held. Where something else came in between, like a full disk, it is tried again, with back-off. What
// stood against it before the order is no reason: the operator has asked for it all the same.
func (a *Agent) triedSince(hold history.Hold) (bool, error) {
	state := a.History.State()
	i := slices.IndexFunc(state.Deferred, func(r history.Rejection) bool { return r.Digest == hold.Revision })
	if state.InProgress != nil && state.InProgress.To.Digest == hold.Revision { // it is gone on with
		return false, nil
	}
	if i < 0 {
		a.pardon = pardon{order: hold.Since}
		return false, nil
	}
	at := state.Deferred[i].RejectedAt
	seen := a.pardon.order.Equal(hold.Since) && !a.pardon.rejected.Equal(at) // by this agent, whatever clock has dated the order
	if seen || !at.Before(hold.Since) && !at.After(now()) {                  // else by a clock that was ahead
		return state.Deferred[i].Unhealthy, nil
	}
	a.pardon = pardon{hold.Since, at}
	_, err := a.Rollout.Retry([]string{hold.Revision})
	return false, err
}

// pardon is for which order an agent lets a revision be tried whatever stood against it, and since when that did; zero: nothing did.
type pardon struct{ order, rejected time.Time }

// waits is what the last sync found a revision to wait for, or nil.
func waits(err error) *history.Waits {
	if no, is := errors.AsType[*rollout.No](err); is && no.Refuses == nil {
		return &no.Waits
	}
	return nil
}

// overdue reports whether what a revision waits for has ended by itself, or it has backed off for long enough since the last sync.
func (a *Agent) overdue() bool {
	w, wanted, at := a.last.Waits, a.last.Wanted, time.Now()
	if w != nil && !w.Until.IsZero() && at.After(w.Until) {
		return true
	}
	return wanted != nil && slices.ContainsFunc(a.History.State().Deferred, func(r history.Rejection) bool {
		return r.Digest == wanted.Digest && a.last.Time.Before(r.Until) && !at.Before(r.Until)
	})
}

// Obey finishes what was interrupted and brings the node to the revision that an operator holds it at, without a poll.
func (a *Agent) Obey(ctx context.Context) (rollout.Outcome, error) {
	defer a.History.SaveProgress(history.Progress{}) //nolint:errcheck // status would show a step that is over
	q := a.steering.look(request{})
	if begun, outcome, err := a.obey(ctx, q); begun {
		return outcome, err
	}
	resumed, err := a.resume(ctx, q)
	if resumed == rollout.Interrupted && ctx.Err() != nil {
		return resumed, err
	}
	if stayed, stayErr := a.stay(ctx, q); stayed != rollout.Unchanged {
		return stayed, stayErr
	}
	return resumed, err
}
