// Package rollout makes one revision run, or puts the last good one back.
//
// A change is a straight line: plan it, pass the checks, put it on record, write wave after wave and see each get healthy, then
// confirm. If a wave does not get healthy, the change is rolled back: the old manifests are written, and if they make the node
// healthy again, the revision is blocked. A change is on record before it is acted on, and writing is idempotent, so one
// that a crash interrupted is finished by the same function that began it.
package rollout

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/peers"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
)

// Rollout changes one node. Not safe for concurrent use, but for Failing.
type Rollout struct {
	Dir     *manifestdir.Dir
	History *state.Store
	Log     logrus.FieldLogger
	Node    Node
	Kubelet guard.Node // the kubelet's settings that guards need
	Etcd    *Etcd      // is asked before a member of etcd is taken down; nil: there is nobody to ask
	// Peers keeps the API servers of the cluster from restarting at the same time. Nil: this node does not wait for others.
	Peers *peers.Tracker
	// NormalPods returns the state of the Pods that a stand-in stands in for; see health.Node. Nil: there can be no stand-ins.
	NormalPods func(ctx context.Context, rule standin.Rule, replaced bool) (standin.Facts, error)
	Mirrors    Mirrors // of this node's Pods; nil: they could not be renewed, so no Pod is updated in place
	Volumes    Volumes // that Pods mount in place of ConfigMaps

	InterruptAPIServer bool              // for its etcd; see interruptForEtcd
	RestartKubelet     []string          // the command that restarts the kubelet; see revive. Empty: there is none
	Progress           func(step string) // tells a person what is being done; nil: nobody is told
	Deadline           time.Duration     // how long a health check may take, for the progress messages; zero: there is none

	loaded  map[string]render.Manifests // revisions by digest, as read from the disk and proved
	attempt int                         // the highest perch/attempt handed out by this process
	refusal refusal                     // of other nodes

	pullBackoff  pullBackoff
	mirrorState  mirrorState
	standInState standInState

	// writeMutex serializes a blocking step with the maintenance that runs beside it; see runBlocking.
	writeMutex sync.Mutex

	// open is the change in progress, in memory. It may be ahead of the state if the disk is full.
	open    *state.Transaction
	failing atomic.Pointer[Failing]
}

// Options are the options of one change. The funcs may be nil.
type Options struct {
	LeaveDrift bool // what somebody has changed by hand stays as it is, for now or until there is a new revision
	PutsBack   bool // what somebody has changed by hand is undone, versions of the control plane included, as an operator wants

	// Acquire returns nil once the node holds a rollout slot; etcd says whether the change touches its member. A *No means to wait, any other error is a
	// refusal. Nil: no slot is needed.
	Acquire func(ctx context.Context, next state.Revision, etcd bool) error
	// Against returns other nodes' objections to a repair, which needs no slot. Nil: they are not asked.
	Against func(ctx context.Context, next state.Revision) error
	// Current returns an error if a revision has become outdated while it waited.
	Current func(ctx context.Context, next state.Revision) error
	// RollsBack is called when a rollback starts, and the func that it returns when the rollback ends.
	RollsBack func(context.Context) (over func())
	// IsAlone reports whether an operator has told the node not to wait for its peers. That can happen in the middle of a change.
	IsAlone func() bool
	// CheckStandIns is called while the change blocks. It calls StandIn if that is due, and returns when it is due next; zero: there are no stand-ins.
	CheckStandIns func(context.Context) time.Time
}

// Apply makes the node run a revision. An error says why it does not; the outcome says what the node runs instead.
func (r *Rollout) Apply(ctx context.Context, next state.Revision, o Options) (lifecycle.Outcome, error) {
	if !next.Source.IsValid() {
		return lifecycle.Failed, fmt.Errorf("apply revision %s: invalid source %q", next.Short(), next.Source)
	}
	defer r.useStandInCheck(o)()
	if err := r.restage(next); err != nil {
		return lifecycle.Failed, err
	}
	if outcome, err := r.stillOpen(next); err != nil {
		return outcome, err
	}
	p := r.plan(next, o)
	if err := pass(ctx, p, r.checks()); err != nil {
		return r.instead(ctx, p, err)
	}
	t, err := r.begin(ctx, p)
	if err != nil {
		return r.instead(ctx, p, err)
	}
	return r.finish(ctx, t, o)
}

// instead returns the outcome for a revision that is not begun. While that one is refused or waits, edits by hand to the confirmed one are still undone.
func (r *Rollout) instead(ctx context.Context, p *plan, why error) (lifecycle.Outcome, error) {
	var no *No
	switch {
	case errors.Is(why, errMoved) && p.next.Source == state.SourceConfirmed:
		return r.Heal(ctx, p.Options) // The target of a drift repair depends on the manifest directory.
	case errors.Is(why, errMoved):
		return r.Apply(ctx, p.next, p.Options)
	case errors.Is(why, errNothingToDo):
		if p.restores && len(p.undoes()) > 0 {
			if outcome, err := r.Heal(ctx, p.Options); outcome != lifecycle.Unchanged {
				return outcome, err
			}
		}
		return lifecycle.Unchanged, r.note(p)
	case !errors.As(why, &no):
		return lifecycle.Failed, why
	}
	outcome, confirmed := no.outcome(), r.History.State().Confirmed
	if p.next.Source != state.SourceGit || p.restores || p.replaces != nil || confirmed == nil || confirmed.Digest == p.next.Digest || r.blocked(confirmed.Digest) != nil {
		return outcome, why // there is no other revision to heal, or this was the heal
	}
	if healed, err := r.Heal(ctx, p.Options); healed != lifecycle.Unchanged && healed != lifecycle.Held {
		return healed, errors.Join(why, err)
	}
	return outcome, why
}

// Heal undoes edits by hand to the confirmed revision, in the same kind of transaction as any other change. Unchanged means that there was nothing to
// do, or that the edits are to stay.
func (r *Rollout) Heal(ctx context.Context, o Options) (lifecycle.Outcome, error) {
	if r.inProgress() != nil || o.LeaveDrift {
		return lifecycle.Unchanged, nil
	}
	own, err := r.own()
	if err != nil {
		return lifecycle.Failed, err
	}
	if !o.PutsBack {
		scan, err := r.Dir.Scan()
		if err != nil {
			return lifecycle.Failed, err
		}
		own.Manifests = besideVersions(own.Manifests, changedVersions(scan, own.Manifests))
		own.Digest = own.Manifests.Digest()
	}
	if len(own.Manifests) == 0 {
		return lifecycle.Unchanged, nil
	}
	if p := r.plan(own, o); p.obstacle == nil && len(p.changes) == 0 {
		return lifecycle.Unchanged, nil // and nothing to note: what is perch's own may be a part of what is confirmed
	}
	return r.Apply(ctx, own, o)
}

// Resume finishes what a crash or a stop interrupted. It is called before each poll.
func (r *Rollout) Resume(ctx context.Context, o Options) (lifecycle.Outcome, error) {
	change := r.inProgress()
	if change == nil {
		return lifecycle.Unchanged, nil
	}
	if err := r.leftAlone(*change); err != nil {
		return lifecycle.Degraded, err
	}
	if err := r.Dir.Check(); err != nil { // it may be mounted late, and that is no fault of the revision
		return lifecycle.Failed, err
	}
	defer r.useStandInCheck(o)()
	t := &transaction{Transaction: *change, resumed: true}
	if r.open == nil { // an earlier process began it
		r.log(t.To).Info("finishing what an earlier start began")
		t.Starts++
		if err := r.save(t); err != nil {
			r.Log.WithError(err).Error("the state cannot be recorded; going on")
		}
	}
	return r.finish(ctx, t, o)
}

// finish brings a change to its end: forward, else back.
func (r *Rollout) finish(ctx context.Context, t *transaction, o Options) (lifecycle.Outcome, error) {
	if err := r.read(t); err != nil {
		return lifecycle.Degraded, err
	}
	r.volumes().writeVolumesOfChange(t)
	t.options = o
	t.metered = r.Node.MeterAPIServer(ctx, t.Away != nil, t.from, t.to)
	defer t.metered()
	if !t.RolledBack() {
		unhealthy := r.advance(ctx, t)
		upgraded := r.upgraded(t)
		switch {
		case unhealthy == nil:
			return r.confirm(t)
		case ctx.Err() != nil:
			return r.interrupted(t)
		case len(upgraded) > 0 && !t.hasRollbackTarget():
			return r.leave(t, meanwhile(upgraded))
		case t.Kind == state.KindDriftRepair && t.Stuck == "" && errors.As(unhealthy, new(*blameless)):
			return r.leave(t, etcdWaits(unhealthy.Error()))
		case !r.canRollBack(t):
			return r.stuck(t, unhealthy)
		case len(upgraded) > 0: // the upgrade is the cause, whatever the health check says
			unhealthy = meanwhile(upgraded)
		}
		r.rollBack(t, unhealthy)
		r.volumes().writeVolumesOfChange(t)
	}
	outcome, err := r.finishRollback(ctx, t)
	if errors.Is(err, errEtcdPinned) {
		t.Away = t.away()
		return r.finish(ctx, t, o)
	}
	return outcome, err
}

// finishRollback brings a rollback to its end. It returns errEtcdPinned if there is nothing to roll back after all.
func (r *Rollout) finishRollback(ctx context.Context, t *transaction) (lifecycle.Outcome, error) {
	if t.options.RollsBack != nil {
		defer t.options.RollsBack(ctx)()
	}
	r.failing.Store(&Failing{Change: t.Clone(), State: r.History.State(), from: t.from, to: t.to, holds: r.History.Holds})
	defer r.failing.Store(nil)
	unhealthy := r.restore(ctx, t)
	switch {
	case !t.RolledBack():
		return lifecycle.Degraded, errEtcdPinned
	case unhealthy == nil:
		return r.close(t)
	case ctx.Err() != nil:
		return r.interrupted(t)
	default:
		return r.degraded(t, unhealthy)
	}
}

// advance installs the target, and stops at the first Pod that does not get healthy. The revision to return to may change meanwhile; see passed.
func (r *Rollout) advance(ctx context.Context, t *transaction) error {
	if t.Starts > maxStarts && r.canRollBack(t) {
		return fmt.Errorf("the agent or the machine went down %d times during the change to this revision", t.Starts)
	}
	return r.installWithStandIns(ctx, installation{transaction: t, set: t.target(), leftover: t.ours(t.from, t.left), since: t.Attempt,
		spent: t.Stuck != "", ending: t.resumed || t.inMotion, excused: excused(t)})
}

// maxStarts is how many agents may die over one change before it is rolled back: a revision that brings the agent or the
// machine down must not do so for ever.
const maxStarts = 5

func (r *Rollout) log(origin state.Origin) logrus.FieldLogger { return withOrigin(r.Log, origin) }

func withOrigin(log logrus.FieldLogger, origin state.Origin) logrus.FieldLogger {
	return log.WithFields(logrus.Fields{"commit": origin.ShortCommit(), "digest": origin.Short()})
}

func now() time.Time { return time.Now().UTC().Truncate(time.Second) }
