package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// An operator steers a node with holds (state.Holds) and retries. Holds are read anew at each decision, and count from the moment they are on the
// disk. A hold neither waits for a change in progress nor stops it. `perch rollback` interrupts a change that goes forward.

var errSteered = errors.New("an operator wants another revision")

// steering carries requests from other goroutines to the agent's own.
type steering struct {
	mutex   sync.Mutex
	steered bool                    // since the sync in progress has read the holds
	cancel  context.CancelCauseFunc // of the step that was begun last, or nil; harmless once that has ended
	next    request
}

// request has the options of one sync.
type request struct {
	retry   bool   // images that could not be had are asked for again
	alone   bool   // it does not wait for other nodes
	putBack bool   // it undoes what somebody has changed by hand
	steered bool   // an operator has just chosen another revision
	commit  string // apply this commit, which was prepared last, without a poll; empty: poll
}

// options translates a request for package rollout.
func (a *Agent) options(q request) rollout.Options {
	o := rollout.Options{PutsBack: q.putBack, LeaveDrift: a.leavesDrift(q), Current: a.current}
	o.IsAlone = func() bool { return q.alone || a.steering.isAloneRequested() }
	o.CheckStandIns = func(ctx context.Context) time.Time {
		a.standIn(ctx)
		return a.standsIn
	}
	if a.Fleet != nil {
		o.RollsBack = a.publishRollback
		if !q.alone {
			o.Acquire, o.Against = a.acquire, a.against
		}
	}
	return o
}

// Steer makes a sync in progress read the holds again. Any goroutine may call it.
func (a *Agent) Steer() {
	s := &a.steering
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.steered = true
	if s.cancel != nil {
		s.cancel(errSteered)
	}
}

// Retry makes the next sync request missing images again. Which revisions to retry is on the disk; see state.AskRetry. A revision that is rolled back
// after the request is not among them. Any goroutine may call it.
func (a *Agent) Retry() { a.steering.want(func(q *request) { q.retry = true }) }

// GoAlone makes the next sync go without a rollout slot, and ends a wait for the API servers of other nodes. Any goroutine may call it.
func (a *Agent) GoAlone() { a.steering.want(func(q *request) { q.alone = true }) }

// PutBack makes the next sync undo all edits by hand, upgrades of the control plane included. Any goroutine may call it.
func (a *Agent) PutBack() { a.steering.want(func(q *request) { q.putBack = true }) }

// want changes the request for the next sync.
func (s *steering) want(change func(*request)) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	change(&s.next)
}

// take returns the pending request, merged into the one that the sync has had so far.
func (s *steering) take(before request) request {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	q := s.next
	q.alone, q.putBack, q.commit = q.alone || before.alone, q.putBack || before.putBack, before.commit
	q.steered, s.next, s.steered = s.steered, request{}, false
	return q
}

// isAloneRequested reports whether GoAlone was called since the last call of take.
func (s *steering) isAloneRequested() bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.next.alone
}

// wasSteered reports whether Steer was called since the last call of take.
func (s *steering) wasSteered() bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.steered
}

// setCancel sets the step that Steer cancels.
func (s *steering) setCancel(cancel context.CancelCauseFunc) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.cancel = cancel
	if s.steered {
		cancel(errSteered)
	}
}

// obey carries out an operator's orders first: retries, and a rollback during a change. The operator's revision replaces a change that goes forward,
// since a rollback first could take a whole deadline and restart Pods once more. If it cannot be begun, the change is rolled back, and the reason is
// reported afterwards. For a change that is being rolled back, see pollForFix. obey reports whether it has begun the revision.
func (a *Agent) obey(ctx context.Context, q request) (begun bool, outcome lifecycle.Outcome, err error) {
	stored := a.History.State()
	if err := a.tryAgain(q.retry); err != nil && stored.InProgress == nil { // else the change comes to its end first: it may be what has filled the disk
		return true, lifecycle.Failed, err
	}
	if stored.InProgress == nil {
		return false, lifecycle.Unchanged, nil
	}
	hold := a.History.Holds().Node
	if hold == nil || hold.Revision == "" || stored.InProgress.To.Digest == hold.Revision {
		return false, lifecycle.Unchanged, nil
	}
	if !stored.InProgress.RolledBack() && !stored.ReturnsTo(hold.Revision) && hold.File == "" {
		outcome, err := a.interruptible(ctx, q, a.applyHeld)
		if a.steering.wasSteered() { // the operator has changed the target again, and the sync restarts
			return true, outcome, err
		}
		if a.heldAt() != hold.Revision { // the node was released meanwhile
			return false, lifecycle.Unchanged, nil
		}
		if change := a.History.State().InProgress; change == nil || change.To.Digest == hold.Revision {
			a.applyingHeld.report(ctx, a.Log, outcome, err)
			return true, outcome, err
		}
	}
	_, err = a.Rollout.RollBack(fmt.Sprintf("an operator wants revision %s", state.Origin{Digest: hold.Revision}.Short()))
	a.rollingBack.report(ctx, a.Log, lifecycle.Failed, err)
	return false, lifecycle.Unchanged, nil // a change that cannot be rolled back comes to its end
}

// tryAgain unblocks the revisions that an operator wants retried. The request is removed last, so that a crash does not lose it. If it cannot be
// removed, it is still carried out only once: else a bad revision would be tried for ever.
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

// toRetry returns the digests of these revisions. After `perch retry --fleet` the agent itself records them, at the end of a sync.
func (a *Agent) toRetry() []string {
	return slices.DeleteFunc(a.History.Retries(), func(digest string) bool { return slices.Contains(a.retried, digest) })
}

// resume finishes what was interrupted.
func (a *Agent) resume(ctx context.Context, q request) (lifecycle.Outcome, error) {
	return a.Rollout.Resume(ctx, a.options(q))
}

// heldAt returns the digest of the revision that an operator holds the node at; empty if there is none.
func (a *Agent) heldAt() string {
	if hold := a.History.Holds().Node; hold != nil {
		return hold.Revision
	}
	return ""
}

// applyHeld applies the revision that an operator holds the node at. Unchanged means that the node runs it, or that there is none.
func (a *Agent) applyHeld(ctx context.Context, q request) (lifecycle.Outcome, error) {
	hold := a.History.Holds().Node
	confirmed := a.History.State().Confirmed
	if hold == nil || hold.Revision == "" || confirmed != nil && confirmed.Digest == hold.Revision && a.History.State().InProgress == nil {
		return lifecycle.Unchanged, nil
	}
	if tried, err := a.triedSince(*hold); tried || err != nil {
		return lifecycle.Unchanged, err
	}
	revision, err := a.History.Load(hold.Revision)
	if err != nil {
		return lifecycle.Failed, fmt.Errorf("%w; roll back to another revision, or `perch release`", err)
	}
	revision.Source = state.SourceOperator
	revision.Overrides, a.last.Commit = hold.Overrides, revision.Commit
	o := a.options(q)
	o.Current = func(context.Context, state.Revision) error { // its images may have taken an hour
		if a.heldAt() != hold.Revision {
			return errOther
		}
		return nil
	}
	outcome, err := a.Rollout.Apply(ctx, revision, o)
	if errors.Is(err, errOther) {
		return a.applyHeld(ctx, q)
	}
	return outcome, err
}

// triedSince reports whether the held revision has proved unhealthy since the operator chose it. It is then not tried again: each try would be an
// outage. After other failures, such as a full disk, it is retried with back-off. Failures before the order do not count: the operator has chosen it all
// the same.
func (a *Agent) triedSince(hold state.Hold) (bool, error) {
	stored := a.History.State()
	i := slices.IndexFunc(stored.Deferred, func(r state.Rejection) bool { return r.Digest == hold.Revision })
	if stored.InProgress != nil && stored.InProgress.To.Digest == hold.Revision { // the change to it is in progress
		return false, nil
	}
	if i < 0 {
		a.pardon = pardon{order: hold.Since}
		return false, nil
	}
	at := stored.Deferred[i].RejectedAt
	seen := a.pardon.order.Equal(hold.Since) && !a.pardon.rejected.Equal(at) // this process has seen it fail, whatever the clocks say
	if seen || !at.Before(hold.Since) && !at.After(now()) {                  // a time in the future is from a clock that was ahead
		return stored.Deferred[i].Unhealthy, nil
	}
	a.pardon = pardon{hold.Since, at}
	_, err := a.Rollout.Retry([]string{hold.Revision})
	return false, err
}

// pardon records an operator's order, and the time of the earlier failure that is ignored for it; zero: there was none.
type pardon struct{ order, rejected time.Time }

// waits returns what a revision waits for, if the error says so, else nil.
func waits(err error) *state.Waits {
	if no, is := errors.AsType[*rollout.No](err); is && no.Refuses == nil {
		return &no.Waits
	}
	return nil
}

// overdue reports whether the target's wait, or its back-off, has ended since the last sync.
func (a *Agent) overdue() bool {
	w, wanted, at := a.last.Waits, a.last.Wanted, time.Now()
	if w != nil && !w.Until.IsZero() && at.After(w.Until) {
		return true
	}
	return wanted != nil && slices.ContainsFunc(a.History.State().Deferred, func(r state.Rejection) bool {
		return r.Digest == wanted.Digest && a.last.Time.Before(r.Until) && !at.Before(r.Until)
	})
}

// Obey finishes what was interrupted and brings the node to the revision that an operator holds it at, without a poll.
func (a *Agent) Obey(ctx context.Context) (lifecycle.Outcome, error) {
	defer a.History.SaveProgress(state.Progress{}) //nolint:errcheck // status would show a step that is over
	q := a.steering.take(request{})
	if begun, outcome, err := a.obey(ctx, q); begun {
		return outcome, err
	}
	resumed, err := a.resume(ctx, q)
	if resumed == lifecycle.Interrupted && ctx.Err() != nil {
		return resumed, err
	}
	if stayed, stayErr := a.applyHeld(ctx, q); stayed != lifecycle.Unchanged {
		return stayed, stayErr
	}
	return resumed, err
}
