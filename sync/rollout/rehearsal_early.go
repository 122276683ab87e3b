package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/safeguard"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file lets the next node in the queue rehearse while the holder of the slot soaks the same commit. That commit has then
// started for real, and the holder has no more servers to stop.
//
// The results are judged and recorded only in the node's own turn, like those of any other rehearsal. Until then, only a
// pass is kept, and only in memory, so an early rehearsal neither blocks nor delays a commit.

const (
	// maxEarlyRehearsalAge is how long after its end an early rehearsal replaces that of the node's turn. It outlasts a usual
	// soak, and leaves most of maxRehearsalAge to the change.
	maxEarlyRehearsalAge = 2 * time.Minute
	// turnWatchInterval is how often an early rehearsal looks for a reason to end.
	turnWatchInterval = time.Second
	// turnPollInterval is how often it looks for a newer commit.
	turnPollInterval = 30 * time.Second
	// turnPollTimeout limits such a poll, during which the node does not ask for the slot. The node's turn polls again.
	turnPollTimeout = 5 * time.Second
)

// earlyRehearsal remembers the last rehearsal that began without a slot.
type earlyRehearsal struct {
	// commit is not rehearsed early a second time.
	commit string
	// passed is nil unless the rehearsal has passed, and its results have been neither used nor outdated.
	passed  *attempt
	endedAt time.Time
	// inputs is the result of describeInputs at the start.
	inputs string
	// serverStart is nil unless the installed API server has started too.
	serverStart *ledger.RehearsedStart
}

// acquireSlotOrRehearse is like acquireSlot, but uses the wait for an early rehearsal.
func (pf *preflight) acquireSlotOrRehearse(ctx context.Context, p *plan) error {
	slotErr := pf.acquireSlot(ctx, p)
	if !isNextInQueue(slotErr) {
		if slotErr != nil { // A pause, a rollback or the turn of a third node has intervened.
			pf.early.passed = nil
		}
		return slotErr
	}
	if !pf.canRehearseEarly(ctx, p) {
		return slotErr
	}
	if err := runChecks(ctx, p, pf.checksBeforeEarlyRehearsal()); err != nil {
		return err
	}
	// The first answer may have come from a cache, which shows a pause or a block late.
	if slotErr = pf.acquireSlot(ctx, p); !isNextInQueue(slotErr) {
		return slotErr
	}
	return pf.rehearseEarly(ctx, p, slotErr)
}

func isNextInQueue(slotErr error) bool {
	slotWait, isWaiting := errors.AsType[*PreflightError](slotErr)
	return isWaiting && slotWait.IsNextInQueue
}

// canRehearseEarly reports whether the next node in the queue should rehearse now. A change of the encryption waits for its
// turn, because its rehearsal searches etcd for the keys in use, and the other nodes keep writing.
func (pf *preflight) canRehearseEarly(ctx context.Context, p *plan) bool {
	if pf.early.commit == p.next.Commit || !pf.rehearsals.needsRehearsal(p) {
		return false
	}
	if manifestset.ChangesEncryption(manifestset.FindAPIServer(p.inPlace), manifestset.FindAPIServer(p.resultingManifests())) {
		return false
	}
	pods := lists.Map(p.rehearsalChange().Incoming, func(m render.Manifest) string { return m.Name })
	return p.Fleet.IsHolderSoaking(ctx, pods)
}

func (pf *preflight) checksBeforeEarlyRehearsal() []preflightCheck {
	poll := preflightCheck{row: safeguard.StillDesired, hasSideEffects: true, run: func(ctx context.Context, p *plan) error {
		ctx, cancel := context.WithTimeout(ctx, turnPollTimeout)
		defer cancel()
		return checkStillDesired(ctx, p)
	}}
	return append([]preflightCheck{poll}, pf.operatorChecks()...)
}

// rehearseEarly rehearses the new Pods, and then the installed API server if the change may interrupt that. It returns nil if
// the node has acquired the slot meanwhile. The rehearsal is then that of the node's turn, whatever its results are.
func (pf *preflight) rehearseEarly(ctx context.Context, p *plan, slotErr error) error {
	pf.early = earlyRehearsal{commit: p.next.Commit, inputs: describeInputs(p.rehearsalChange())}
	log := ledger.WithOrigin(pf.log, p.next.Origin)
	log.Info("rehearsing while the previous node soaks")
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watch := &turnWatch{Caller: p.Caller, preflight: pf, plan: p, cancel: cancel, slotErr: slotErr, polledAt: time.Now()}
	defer pf.waiter.useCaller(watch)()

	a, err := pf.runAttempt(ctx, p)
	switch {
	case err != nil, ctx.Err() != nil:
		return cmp.Or(context.Cause(ctx), err)
	case slices.ContainsFunc(a.results, func(result rehearsal.Result) bool { return result.HasMissedCluster }):
		log.Info("the early rehearsal could not read the cluster, and is repeated in this node's turn")
		return watch.slotErr
	case watch.slotErr == nil:
		p.earlyAttempt = a
		return nil
	case slices.ContainsFunc(a.results, func(result rehearsal.Result) bool { return result.Verdict != temppod.Passed }):
		log.Info("the early rehearsal did not pass, and is repeated in this node's turn")
		return watch.slotErr
	}
	interruption := preflightCheck{row: safeguard.Interruption, run: pf.rehearseInterruption, hasSideEffects: true}
	if err := runChecks(ctx, p, []preflightCheck{interruption}); err != nil {
		return err
	}
	pf.early.passed = a
	pf.early.endedAt = time.Now()
	if start := p.starts.serverStart; start != nil && !start.Time.IsZero() {
		pf.early.serverStart = start
	}
	return watch.slotErr
}

// takeEarlyAttempt returns the early rehearsal that replaces the one in the node's turn, or nil.
func (pf *preflight) takeEarlyAttempt(p *plan) *attempt {
	passed := pf.early.passed
	pf.early.passed = nil
	if p.earlyAttempt != nil {
		return p.earlyAttempt
	}
	isExpired := time.Since(pf.early.endedAt) > maxEarlyRehearsalAge
	if passed == nil || isExpired || pf.early.inputs != describeInputs(p.rehearsalChange()) {
		return nil
	}
	if pf.early.serverStart != nil {
		p.starts.serverStart = pf.early.serverStart
	}
	return passed
}

// describeInputs identifies the manifests, the overrides and the files on the host on which a rehearsal depends.
func describeInputs(change rehearsal.Change) string {
	hostFiles := lists.Map(slices.Concat(change.Installed, change.Incoming), hashHostFiles)
	return fmt.Sprint(change.Installed.Digest(), change.Incoming.Digest(), change.Resulting.Digest(), change.OverriddenChecks, hostFiles)
}

// turnWatch is the Caller during an early rehearsal. It keeps asking for the slot, so that the node's turn begins on time, and
// cancels the rehearsal for anything that a waiting node would attend to.
type turnWatch struct {
	Caller
	preflight *preflight
	plan      *plan
	cancel    context.CancelCauseFunc

	// slotErr is the last answer to a request for the slot. It is nil once the node's turn has begun.
	slotErr  error
	polledAt time.Time
}

// CheckWhileBlocked implements Caller.
func (w *turnWatch) CheckWhileBlocked(ctx context.Context) time.Time {
	next := w.Caller.CheckWhileBlocked(ctx)
	if w.slotErr == nil || ctx.Err() != nil {
		return next
	}
	if err := w.checkQueue(ctx); err != nil {
		w.cancel(err)
	}
	return wait.Earliest(next, time.Now().Add(turnWatchInterval))
}

// checkQueue returns the error with which the sync ends if the rehearsal must not continue.
func (w *turnWatch) checkQueue(ctx context.Context) error {
	pf, p := w.preflight, w.plan
	if w.IsSyncRequested() {
		return w.slotErr
	}
	if scan, err := pf.dir.Scan(); err != nil || scan.Pods().Digest() != p.inPlace.Digest() {
		return errDirectoryChanged
	}
	checks := pf.operatorChecks()
	if time.Since(w.polledAt) >= turnPollInterval {
		checks = pf.checksBeforeEarlyRehearsal()
		defer func() { w.polledAt = time.Now() }()
	}
	if err := runChecks(ctx, p, checks); err != nil {
		return err
	}
	if last, isWaiting := errors.AsType[*PreflightError](w.slotErr); isWaiting && time.Now().Before(last.RetryAt) {
		return nil
	}
	w.slotErr = pf.acquireSlot(ctx, p)
	if w.slotErr == nil {
		pf.reportRehearsal()
	}
	if isNextInQueue(w.slotErr) {
		return nil
	}
	return w.slotErr
}
