// Package agent looks for a new commit, prepares it, and hands it over; forever or once.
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
	"github.com/perch-gitops/perch/sync/history"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/status"
)

// Source names the commit that is meant now; see gitsrc.Source.
type Source interface {
	Fetch(ctx context.Context, after gitsrc.Accepted) (*gitsrc.Commit, error)
	Follows() string
	AskAnew()
}

// Fleet is asked for a rollout slot before anything new is begun, and told after each sync where the node stands; see fleet.Cluster.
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
	History *history.Store
	Log     logrus.FieldLogger

	// RollbackPoll is how often Git is polled while a change is being rolled back: a newer commit may replace it. 0: not at all.
	RollbackPoll time.Duration
	// ReportDrift says what somebody has changed by hand, and leaves it until there is a new revision.
	ReportDrift bool
	Alarms      Alarms
	// Began, if not nil, is told of each sync before it looks at anything.
	Began func()
	// Publish, if not nil, is told where the node stands whenever that may have changed: also in the middle of a change, and when a sync has ended.
	Publish func(now status.Node, synced bool)

	// Checks says that somebody looks whether the node is healthy: health.mode is not none.
	Checks bool
	// Fleet are the nodes that change one after the other with this one. Nil: it waits for nobody.
	Fleet Fleet
	place *nodeselect.Place // of the newest revision that this node accepts; nil: none is known yet

	// Alive, if not nil, is told at each step of the loop within what time the next word comes, at the latest; 0: in a moment.
	// LongestLook is how long a poll of Git may take with everything that comes of it before the node is touched.
	Alive       func(within time.Duration)
	LongestLook time.Duration

	// Watch, if not nil, watches staticPodPath instead of the kernel: it sends soon after a change, until the context ends.
	Watch func(ctx context.Context, changed chan<- struct{})
	// Render renders instead of render.Overlays, if it is not nil: whoever has agents run the same trees again and again need not render each anew.
	Render Renderer

	steering steering
	retried  []string       // digests that are tried again, and whose note could not be removed
	pardon   pardon         // the last one
	poll                    // the last one of the last sync
	newest   *gitsrc.Commit // that was accepted by this process
	alarm    string         // that has been logged
	prepared prepared
	settles  time.Time // when the fleet is to be told again where this node stands
	standsIn time.Time // when the stand-ins are looked at again; zero: there are none
	file     fleetFile
	degraded bool // and that has been logged
	drift    drift
	volumes  mounted
	letGo    letGo
	last     history.LastSync
	mute     bool // that the last sync could not be recorded has been said

	turning, staying, resuming, healing, following reporter
}

// prepared is what the last commit came to, so that a poll that finds the same commit costs one question to Git.
type prepared struct {
	revision history.Revision
	err      error
	until    time.Time // zero: for as long as the commit is the newest
}

// prepareAgain is when a commit is looked at again that could not be rendered for a reason other than its content, like a
// machine too busy to finish in time: not at each poll, since the reason may be a commit made to cost time.
const prepareAgain = 10 * time.Minute

func (p prepared) holds(commit string) bool {
	return p.revision.Commit == commit && (p.until.IsZero() || time.Now().Before(p.until))
}

// Sync finishes what was interrupted, then polls once and makes the node run what it finds. What somebody has
// changed by hand is put right with it, or without Git if that cannot be had: who has mended a node by hand and pushed the
// same must not see it undone first.
func (a *Agent) Sync(ctx context.Context) (rollout.Outcome, error) { return a.syncBy(ctx, "") }

// syncBy goes by a commit that was prepared last and waits, without asking Git. Without one it asks.
func (a *Agent) syncBy(ctx context.Context, commit string) (rollout.Outcome, error) {
	verified, before := a.verified(), a.History.LastSync()
	a.last, a.poll = history.LastSync{Newest: before.Newest, Wanted: before.Wanted}, poll{}
	outcome, err := a.steeredSync(ctx, request{commit: commit})
	stopped := ctx.Err() != nil && outcome == rollout.Failed
	if stopped {
		outcome = rollout.Interrupted
	}
	if outcome != rollout.Interrupted { // which says nothing about the node
		a.reportDegraded(outcome, err)
	}
	a.watchFreshness(verified)
	a.last.Time, a.last.Outcome, a.last.Error, a.last.Drift = now(), string(outcome), text(err), a.drift.seen
	a.last.Waits, a.last.Polled, a.last.Refused = waits(err), a.polled(), a.refusal(outcome, err)
	this := a.last
	if before := a.History.LastSync(); stopped && !before.Time.IsZero() { // it came to nothing, and others go by what is recorded
		a.last = before
	}
	a.record()
	a.publish(&this)
	a.settle(ctx)
	a.renewMirrors(ctx)
	return outcome, err
}

// learn records what Git names before anything is done about it: a change may take an hour, and people look into the status meanwhile.
func (a *Agent) learn() {
	last := a.History.LastSync()
	before := last
	if !reflect.DeepEqual(a.last.Wanted, last.Wanted) {
		last.Waits = nil // that was the one before
	}
	if last.Newest, last.Wanted = a.last.Newest, a.last.Wanted; !reflect.DeepEqual(last, before) {
		a.History.SaveLastSync(last) //nolint:errcheck // the end of the sync says so
	}
}

// record writes down the last sync for status. A disk that refuses it is mentioned once.
func (a *Agent) record() {
	a.last.StandIns = a.History.LastSync().StandIns // which are looked at between syncs, too
	err := errors.Join(a.History.SaveLastSync(a.last), a.History.SaveProgress(history.Progress{}))
	if err != nil && !a.mute {
		a.Log.WithError(err).Warn("status will not show the latest syncs")
	}
	a.mute = err != nil
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// steeredSync restarts the sync when an operator changes the target, or when a rollback was stopped for a revision that could not be begun.
func (a *Agent) steeredSync(ctx context.Context, q request) (rollout.Outcome, error) {
	for {
		if a.Began != nil {
			a.Began()
		}
		q = a.steering.look(q)
		outcome, err := a.sync(ctx, q)
		inVain, steered := a.leftInVain(), a.steering.wasSteered()
		if ctx.Err() != nil || !inVain && !steered {
			return outcome, err
		}
		if steered { // what a way back was let go for at the same moment was not tried
			a.letGo = letGo{}
		}
		q.commit = "" // that sync may have taken hours
	}
}

func (a *Agent) sync(ctx context.Context, q request) (rollout.Outcome, error) {
	a.lookAfterVolumes(ctx)
	if begun, outcome, err := a.obey(ctx, q); begun {
		return outcome, err
	}
	resumed, resumedErr := a.attended(ctx, q, a.resume)
	if a.steering.wasSteered() {
		return resumed, resumedErr
	}
	a.resuming.report(ctx, a.Log, resumed, resumedErr)
	if resumed == rollout.Interrupted && ctx.Err() != nil || resumed == rollout.Failed { // the latter without staticPodPath, where a commit could do nothing either
		return resumed, resumedErr
	}
	stayed, stayErr := a.attended(ctx, q, a.stay)
	a.staying.report(ctx, a.Log, stayed, stayErr)
	switch {
	case a.steering.wasSteered(), stayed == rollout.Confirmed, stayed == rollout.RolledBack, stayed == rollout.Degraded, stayed == rollout.Interrupted:
		return stayed, stayErr
	case a.ordered() != "" && (resumed == rollout.Confirmed || resumed == rollout.RolledBack): // an operator waits for that, and Git may not answer for a long time
		return resumed, resumedErr
	}
	a.noticeDrift(ctx)
	outcome, err := a.attended(ctx, q, a.follow)
	for outcome == rollout.Interrupted && errors.Is(err, errNewer) { // it came while this one was being rolled back
		outcome, err = a.attended(ctx, q, a.goOn)
	}
	if a.steering.wasSteered() {
		return outcome, err
	}
	a.healed(ctx, outcome)
	if stayed != rollout.Unchanged && a.ordered() != "" { // what was asked for could not be begun; that Git names something else, which waits, is no news
		return stayed, stayErr
	}
	a.following.of(a.last.Commit).report(ctx, a.Log, outcome, err)
	switch outcome {
	case rollout.Unchanged, rollout.Refused, rollout.Held: // Git had nothing to add to what was finished first
		if refused(err) {
			return a.withoutGit(ctx, q, outcome, err, resumed, resumedErr)
		}
		switch {
		case resumed == rollout.RolledBack && outcome == rollout.Unchanged: // what it has returned to is what Git names by now
			return rollout.Confirmed, err
		case resumed == rollout.Degraded && outcome == rollout.Refused: // by others, or by a guard: who has pushed a fix wants to know why it is not tried
			return resumed, errors.Join(resumedErr, err)
		case resumed != rollout.Unchanged && resumed != rollout.Interrupted:
			return resumed, resumedErr
		}
	case rollout.Failed:
		return a.withoutGit(ctx, q, outcome, err, resumed, resumedErr)
	}
	return outcome, err
}

// withoutGit is what becomes of a sync whose commit could not be had: what was finished first counts, and what somebody
// has broken is put right all the same.
func (a *Agent) withoutGit(ctx context.Context, q request, outcome rollout.Outcome, err error, resumed rollout.Outcome, resumedErr error) (rollout.Outcome, error) {
	if ctx.Err() != nil && resumed != rollout.Unchanged { // it was told to stop, which says nothing about Git
		return resumed, resumedErr
	}
	if resumedErr != nil {
		return resumed, errors.Join(resumedErr, err)
	}
	if healed, healErr := a.attended(ctx, q, a.heal); healed != rollout.Unchanged {
		return healed, errors.Join(err, healErr)
	}
	return outcome, err
}

// goOn makes the node run what a way back was let go for: what an operator wants, else what Git says.
func (a *Agent) goOn(ctx context.Context, q request) (rollout.Outcome, error) {
	if outcome, err := a.stay(ctx, q); outcome != rollout.Unchanged || err != nil {
		return outcome, err
	}
	return a.follow(ctx, q)
}

// follow makes the node run what Git says now.
func (a *Agent) follow(ctx context.Context, q request) (rollout.Outcome, error) {
	next, err := a.prepared.revision, a.prepared.err
	if q.commit == "" || q.commit != next.Commit { // else it is what has waited
		next, a.poll, err = a.fetchAndPrepare(ctx, a.besideStandIns)
		a.alive(0)
	}
	a.last.Commit = next.Commit
	if ctx.Err() == nil { // else somebody has broken it off, which says nothing about the commit
		a.noteNewest(next.Origin, err)
	}
	if next.Commit != "" {
		a.Rollout.Names(next)
	}
	if err == nil {
		a.last.Wanted, a.place = &next.Origin, new(next.Place)
	}
	a.learn()
	if err := errors.Join(err, a.accept()); err != nil {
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

// Prepare returns what the newest commit means for this node: selected, rendered and checked. Nothing on the node
// changes but the cache of the repository. After an error the revision still names the commit, if there was one, and OutcomeOf says what
// a sync comes to.
func (a *Agent) Prepare(ctx context.Context) (history.Revision, error) {
	next, _, err := a.fetchAndPrepare(ctx, alone)
	return next, err
}

func (a *Agent) fetchAndPrepare(ctx context.Context, beside waiting) (next history.Revision, polled poll, err error) {
	for range 2 {
		if polled, err = a.fetch(ctx, beside); err != nil {
			next = history.Revision{}
		} else {
			next, err = a.prepare(ctx, polled.fetched)
		}
		if !errors.Is(err, gitsrc.ErrDamagedCache) { // go-git finds out only when it reads; the next fetch clones afresh
			break
		}
	}
	return next, polled, err
}

func (a *Agent) prepare(ctx context.Context, commit *gitsrc.Commit) (history.Revision, error) {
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
	revision := history.Revision{Manifests: manifests, Overrides: a.file.fleet.Overrides, Windows: windows, Place: place, Origin: history.Origin{Digest: manifests.Digest(),
		Commit: commit.Hash, Subject: commit.Subject, Author: commit.Author, Time: commit.Time}}
	if err != nil {
		fix := "; push a fix"
		switch {
		case errors.As(err, new(*nodeselect.NoMatchError)): // which says what else may be to blame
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

// remember keeps what a commit came to, unless that says nothing about the commit.
func (a *Agent) remember(ctx context.Context, revision history.Revision, err error) {
	if ctx.Err() != nil || errors.Is(err, gitsrc.ErrDamagedCache) {
		return
	}
	a.prepared = prepared{revision: revision, err: err}
	if err != nil && !isOfCommit(err) {
		a.prepared.until = time.Now().Add(prepareAgain)
	}
}

// isOfCommit reports whether a commit would come to the same error each time.
func isOfCommit(err error) bool {
	return errors.As(err, new(render.Problems)) || errors.As(err, new(strictyaml.Problems))
}
