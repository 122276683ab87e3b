// Package agent polls Git, renders the newest commit for this node, and hands it to package rollout: once, or in a loop.
package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"reflect"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/nodeselect/window"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// Source returns the commit that the followed branch or tag points to; see gitsrc.Source.
type Source interface {
	Fetch(ctx context.Context, after gitsrc.Accepted) (*gitsrc.Commit, error)
	Follows() string
	AskAnew()
}

// Fleet hands out rollout slots, and publishes the node's status after each sync; see fleet.Cluster.
type Fleet interface {
	Acquire(ctx context.Context, now status.Node, etcd bool) error
	Against(ctx context.Context, now status.Node) error
	Settle(ctx context.Context, now status.Node) (again time.Duration)
	MayHoldSlot() bool
}

// Agent keeps one node at what Git says. Not safe for concurrent use.
type Agent struct {
	Node    nodeselect.Node
	Source  Source
	Rollout *rollout.Rollout
	History *state.Store
	Log     logrus.FieldLogger

	// RollbackPoll is how often Git is polled while a change is being rolled back: a newer commit may replace it. 0: not at all.
	RollbackPoll time.Duration
	// ReportDrift reports edits by hand, and leaves them in place until there is a new revision.
	ReportDrift bool
	Alarms      Alarms
	// Began, if not nil, is called at the start of each sync.
	Began func()
	// Publish, if not nil, gets the node's status whenever it may have changed: during a change, and at the end of a sync.
	Publish func(now status.Node, synced bool)

	// Checks is false with health.mode: none.
	Checks bool
	// Fleet coordinates this node with the others. Nil: the node changes without a rollout slot.
	Fleet Fleet
	place *nodeselect.Place // of the newest revision that this node accepts; nil: none is known yet

	// Alive, if not nil, feeds the watchdog. Each step of the loop calls it with the longest time until the next call; 0: a moment. LongestPoll bounds a
	// poll of Git, rendering included.
	Alive       func(within time.Duration)
	LongestPoll time.Duration

	// Watch, if not nil, watches staticPodPath instead of the kernel: it sends soon after a change, until the context ends.
	Watch func(ctx context.Context, changed chan<- struct{})
	// Render, if not nil, replaces render.Overlays. The simulator uses it to render each tree once.
	Render Renderer

	steering   steering
	retried    []string       // digests that were retried, and could not be removed from retries.json
	pardon     pardon         // the last one
	poll                      // the last one of the last sync
	newest     *gitsrc.Commit // that was accepted by this process
	alarm      string         // that has been logged
	prepared   prepared
	settles    time.Time // when to publish the status to the fleet again
	standsIn   time.Time // when to check the stand-ins again; zero: there are none
	file       fleetFile
	degraded   bool // and that has been logged
	drift      drift
	volumes    mounted
	aborted    abortedRollback
	last       state.LastSync
	unrecorded bool // the failure to record the last sync has been logged

	loggedWarnings []state.Warning

	rollingBack, applyingHeld, resuming, healing, following reporter
}

// prepared caches the result of rendering the last commit. A poll that finds the same commit then costs one request to Git.
type prepared struct {
	revision state.Revision
	err      error
	accepted bool      // and that is on the disk; a poll during a rollback only prepares
	until    time.Time // zero: for as long as the commit is the newest
}

// prepareAgain is when to render a commit again that failed for another reason than its content, such as a timeout on a busy machine. That is not done
// at each poll: the commit may have been made to cost time.
const prepareAgain = 10 * time.Minute

func (p prepared) holds(commit string) bool {
	return p.revision.Commit == commit && (p.until.IsZero() || time.Now().Before(p.until))
}

// Sync finishes an interrupted change, polls Git once, and makes the node run the commit. Edits by hand are undone in the same change, or without Git if
// the poll fails. So an operator who repairs a node by hand and pushes the same fix does not see it undone first.
func (a *Agent) Sync(ctx context.Context) (lifecycle.Outcome, error) { return a.syncBy(ctx, "") }

// syncBy is Sync. Given the commit that was prepared last and is waiting, it does not poll.
func (a *Agent) syncBy(ctx context.Context, commit string) (lifecycle.Outcome, error) {
	verified, before := a.verified(), a.History.LastSync()
	a.last, a.poll = state.LastSync{Newest: before.Newest, Wanted: before.Wanted, Warnings: before.Warnings}, poll{}
	outcome, err := a.steeredSync(ctx, request{commit: commit})
	stopped := ctx.Err() != nil && outcome == lifecycle.Failed
	if stopped {
		outcome = lifecycle.Interrupted
	}
	if outcome != lifecycle.Interrupted { // which says nothing about the node
		a.reportDegraded(outcome, err)
	}
	a.watchFreshness(verified)
	a.last.Time, a.last.Outcome, a.last.Error, a.last.Drift = now(), outcome, text(err), a.drift.seen
	a.last.Waits, a.last.Polled, a.last.Refused = waits(err), a.polled(), a.refusal(outcome, err)
	a.updateWarnings(ctx)
	this := a.last
	if before := a.History.LastSync(); stopped && !before.Time.IsZero() { // the sync was cancelled; keep the previous record, which the fleet relies on
		a.last = before
	}
	a.record()
	a.publish(&this)
	a.settle(ctx)
	a.renewMirrors(ctx)
	return outcome, err
}

// recordNewest records the newest commit before it is applied. A change may take an hour, and the status has to show the commit meanwhile.
func (a *Agent) recordNewest() {
	last := a.History.LastSync()
	before := last
	if !reflect.DeepEqual(a.last.Wanted, last.Wanted) {
		last.Waits = nil // the previous target was waiting, not this one
	}
	if last.Newest, last.Wanted = a.last.Newest, a.last.Wanted; !reflect.DeepEqual(last, before) {
		a.History.SaveLastSync(last) //nolint:errcheck // the end of the sync says so
	}
}

// record saves the last sync for `perch status`. A failure is logged once.
func (a *Agent) record() {
	a.last.StandIns = a.History.LastSync().StandIns // they are also updated between syncs
	err := errors.Join(a.History.SaveLastSync(a.last), a.History.SaveProgress(state.Progress{}))
	if err != nil && !a.unrecorded {
		a.Log.WithError(err).Warn("status will not show the latest syncs")
	}
	a.unrecorded = err != nil
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// steeredSync restarts the sync when an operator changes the target, or when a rollback was aborted for a revision that could not be begun.
func (a *Agent) steeredSync(ctx context.Context, q request) (lifecycle.Outcome, error) {
	for {
		if a.Began != nil {
			a.Began()
		}
		q = a.steering.take(q)
		outcome, err := a.sync(ctx, q)
		if held := a.repairVolumes(q); held != nil && outcome == lifecycle.Unchanged && err == nil {
			outcome, err = lifecycle.Held, held
		}
		inVain, steered := a.abortedInVain(), a.steering.wasSteered()
		if ctx.Err() != nil || !inVain && !steered {
			return outcome, err
		}
		if steered { // the revision that a rollback was aborted for has not been tried yet
			a.aborted = abortedRollback{}
		}
		q.commit = "" // that sync may have taken hours
	}
}

func (a *Agent) sync(ctx context.Context, q request) (lifecycle.Outcome, error) {
	a.lookAfterVolumes(ctx)
	if begun, outcome, err := a.obey(ctx, q); begun {
		return outcome, err
	}
	resumed, resumedErr := a.interruptible(ctx, q, a.resume)
	if a.steering.wasSteered() {
		return resumed, resumedErr
	}
	a.resuming.report(ctx, a.Log, resumed, resumedErr)
	if resumed == lifecycle.Interrupted && ctx.Err() != nil || resumed == lifecycle.Failed { // Failed: staticPodPath is missing, so no commit could be applied either
		return resumed, resumedErr
	}
	stayed, stayErr := a.interruptible(ctx, q, a.applyHeld)
	a.applyingHeld.report(ctx, a.Log, stayed, stayErr)
	switch {
	case a.steering.wasSteered(), stayed == lifecycle.Confirmed, stayed == lifecycle.RolledBack, stayed == lifecycle.Degraded, stayed == lifecycle.Interrupted:
		return stayed, stayErr
	case q.steered && stayed != lifecycle.Unchanged: // the operator waits to learn why it is not begun, and a poll may take long
		return stayed, stayErr
	case a.heldAt() != "" && (resumed == lifecycle.Confirmed || resumed == lifecycle.RolledBack): // likewise for this result
		return resumed, resumedErr
	}
	a.noticeDrift(ctx)
	outcome, err := a.interruptible(ctx, q, a.follow)
	for outcome == lifecycle.Interrupted && errors.Is(err, errNewer) { // a newer commit came during the rollback
		outcome, err = a.interruptible(ctx, q, a.applyReplacement)
	}
	if a.steering.wasSteered() {
		return outcome, err
	}
	a.healed(ctx, outcome)
	if stayed != lifecycle.Unchanged && a.heldAt() != "" { // the operator's revision could not be begun; that matters more than the commit that waits
		return stayed, stayErr
	}
	a.following.of(a.last.Commit).report(ctx, a.Log, outcome, err)
	switch outcome {
	case lifecycle.Unchanged, lifecycle.Refused, lifecycle.Held: // the poll has changed nothing, so report the resumed change
		if refused(err) {
			return a.withoutGit(ctx, q, outcome, err, resumed, resumedErr)
		}
		switch {
		case resumed == lifecycle.RolledBack && outcome == lifecycle.Unchanged: // Git names the revision that the node has returned to
			return lifecycle.Confirmed, err
		case resumed == lifecycle.Degraded && outcome == lifecycle.Refused: // refused by other nodes or a guard: say why the fix is not tried
			return resumed, errors.Join(resumedErr, err)
		case resumed != lifecycle.Unchanged && resumed != lifecycle.Interrupted:
			return resumed, resumedErr
		}
	case lifecycle.Failed:
		return a.withoutGit(ctx, q, outcome, err, resumed, resumedErr)
	}
	return outcome, err
}

// withoutGit ends a sync that got no usable commit. It reports the resumed change, and still undoes edits by hand.
func (a *Agent) withoutGit(ctx context.Context, q request, outcome lifecycle.Outcome, err error, resumed lifecycle.Outcome, resumedErr error) (lifecycle.Outcome, error) {
	if ctx.Err() != nil && resumed != lifecycle.Unchanged { // the agent is stopping; Git is not at fault
		return resumed, resumedErr
	}
	if resumedErr != nil {
		return resumed, errors.Join(resumedErr, err)
	}
	if healed, healErr := a.interruptible(ctx, q, a.heal); healed != lifecycle.Unchanged {
		return healed, errors.Join(err, healErr)
	}
	return outcome, err
}

// applyReplacement applies the revision that a rollback was aborted for: the operator's if there is one, else the newest commit.
func (a *Agent) applyReplacement(ctx context.Context, q request) (lifecycle.Outcome, error) {
	if outcome, err := a.applyHeld(ctx, q); outcome != lifecycle.Unchanged || err != nil {
		return outcome, err
	}
	return a.follow(ctx, q)
}

// follow applies the newest commit.
func (a *Agent) follow(ctx context.Context, q request) (lifecycle.Outcome, error) {
	next, err := a.prepared.revision, a.prepared.err
	if q.commit == "" || q.commit != next.Commit || !a.prepared.accepted { // else the prepared revision has been waiting
		next, a.poll, err = a.fetchAndPrepare(ctx, a.besideStandIns)
		a.alive(0)
	}
	a.last.Commit = next.Commit
	if ctx.Err() == nil { // a cancelled poll says nothing about the commit
		a.noteNewest(next.Origin, err)
	}
	if next.Commit != "" {
		a.Rollout.Names(next)
	}
	if err == nil {
		a.last.Wanted, a.place = &next.Origin, new(next.Place)
	}
	a.recordNewest()
	unaccepted := a.accept()
	if unaccepted == nil && next.Commit == a.prepared.revision.Commit {
		a.prepared.accepted = true
	}
	if err := errors.Join(err, unaccepted); err != nil {
		return OutcomeOf(err), err
	}
	outcome, err := a.Rollout.Apply(ctx, next, a.options(q))
	if errors.Is(err, errOther) {
		q.commit = ""
		return a.follow(ctx, q)
	}
	return outcome, err
}

func (a *Agent) alive(within time.Duration) {
	if a.Alive != nil {
		a.Alive(within)
	}
}

// Prepare fetches the newest commit, and selects, renders and checks this node's manifests. It changes only the cache of the repository. After an error
// the revision still names the commit, if there was one, and OutcomeOf gives the outcome of the sync.
func (a *Agent) Prepare(ctx context.Context) (state.Revision, error) {
	next, _, err := a.fetchAndPrepare(ctx, alone)
	return next, err
}

func (a *Agent) fetchAndPrepare(ctx context.Context, beside waiting) (next state.Revision, polled poll, err error) {
	for range 2 {
		if polled, err = a.fetch(ctx, beside); err != nil {
			next = state.Revision{}
		} else {
			next, err = a.prepare(ctx, polled.fetched)
		}
		if !errors.Is(err, gitsrc.ErrDamagedCache) { // go-git finds out only when it reads; the next fetch clones afresh
			break
		}
	}
	return next, polled, err
}

func (a *Agent) prepare(ctx context.Context, commit *gitsrc.Commit) (state.Revision, error) {
	if a.prepared.holds(commit.Hash) {
		return a.prepared.revision, a.prepared.err
	}
	renders := a.Render
	if renders == nil {
		renders = render.Overlays
	}
	manifests, err := a.file.manifests(ctx, commit.FS(), a.Node, renders)
	windows, windowErr := a.file.windows(a.Node, commit.Urgent)
	place, placeErr := a.file.fleet.Place(a.Node)
	err = errors.Join(err, windowErr, placeErr)
	var content string
	if err == nil {
		content, err = contentID(commit, a.file.fleet)
	}
	revision := state.Revision{Source: state.SourceGit, Manifests: manifests, Overrides: a.file.fleet.Overrides, ContentID: content, Windows: windows, Place: place, Origin: state.Origin{Digest: manifests.Digest(),
		Commit: commit.Hash, Subject: commit.Subject, Author: commit.Author, Time: commit.Time}}
	if err != nil {
		fix := "; push a fix"
		switch {
		case errors.As(err, new(*nodeselect.NoMatchError)): // its message has other advice
			fix = ""
		case !isOfCommit(err) && !errors.As(err, new(*fs.PathError)):
			fix = "; it is tried again after " + window.Span(prepareAgain) + ", or at once by `perch sync`"
		}
		err = fmt.Errorf("commit %s: %w\nnothing was changed on this node%s", commit, err, fix)
	} else {
		a.warnIfUnrecognised(manifests)
	}
	a.remember(ctx, revision, err)
	return revision, err
}

// remember caches the result of rendering a commit, unless rendering was cancelled or the cache is damaged.
func (a *Agent) remember(ctx context.Context, revision state.Revision, err error) {
	if ctx.Err() != nil || errors.Is(err, gitsrc.ErrDamagedCache) {
		return
	}
	a.prepared = prepared{revision: revision, err: err}
	if err != nil && !isOfCommit(err) {
		a.prepared.until = time.Now().Add(prepareAgain)
	}
}

// isOfCommit reports whether the commit's content causes an error, so that each try would end alike.
func isOfCommit(err error) bool {
	return errors.As(err, new(render.Problems)) || errors.As(err, new(strictyaml.Problems))
}
