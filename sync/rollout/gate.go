package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/etcddata"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/safeguard"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/stopgate"
)

// This file asks package stopgate whether a change may stop etcd or the API server.

const (
	// peersRetryInterval is the delay before a waiting revision checks the peers again.
	peersRetryInterval = 10 * time.Second
	// lastServerRetryInterval replaces it once all peers are gone, which may last for days.
	lastServerRetryInterval = 30 * time.Second
	// quorumRetryInterval is the delay before a waiting revision checks the quorum again. An election takes only seconds,
	// whereas the next poll may be a day away.
	quorumRetryInterval = 30 * time.Second
	// eagerRetryInterval replaces the intervals for the peers and the quorum during the first eagerWaitTimeout of a commit's wait.
	eagerRetryInterval = 2 * time.Second
	eagerWaitTimeout   = 5 * time.Minute
)

// eagerWait shortens the first retries of a commit that takes a rollout slot. Its wait for a server usually ends within the
// turn of the previous node.
type eagerWait struct {
	// commit is empty unless the last check has delayed a commit.
	commit string
	since  time.Time
}

// retryAt returns the time of the next check for a plan that has to wait.
func (w *eagerWait) retryAt(p *plan, interval time.Duration) time.Time {
	if p.kind != state.KindUpdate || !p.needsSlot() {
		return time.Now().Add(interval)
	}
	if w.commit != p.next.Commit {
		*w = eagerWait{commit: p.next.Commit, since: time.Now()}
	}
	if time.Since(w.since) < eagerWaitTimeout {
		interval = eagerRetryInterval
	}
	return time.Now().Add(interval)
}

// end records that a plan does not have to wait. A drift repair runs between the checks of a commit, and ends nothing.
func (w *eagerWait) end(p *plan) {
	if p.kind == state.KindUpdate {
		*w = eagerWait{}
	}
}

// newStop describes the Pod that a change replaces or removes.
func newStop(change manifestdir.Change) stopgate.Stop {
	stop := stopgate.Stop{Name: change.Pod()}
	if change.Old != nil {
		stop.Old = change.Old.Pod
	}
	if change.New != nil {
		stop.Next = change.New.Pod
	}
	return stop
}

func isAPIServerStop(change manifestdir.Change) bool { return newStop(change).StopsAPIServer() }

// waitToWrite waits until a change may stop the Pod that it replaces or removes. If etcd can no longer spare its member, or
// the cluster its API server, the change is given up, and retried once they allow it.
func (ins *installer) waitToWrite(ctx context.Context, in installation, change manifestdir.Change) error {
	t := in.Change
	stop := newStop(change)
	stop.Desired = t.ToManifests.ListPods()
	stop.Overrides = t.Overrides
	stop.HasSlot = in.options.Fleet.HasSlots() && in.needs(safeguard.Slot)
	stop.IsAlone = func() bool { return !in.needs(safeguard.Peers) }
	stop.KeepsLastServer = keepsLastServer(t.Kind, in.options)
	stop.CannotGiveUp = ins.wouldRollbackStopAPIServer(t)
	stop.SaveData = func(ctx context.Context) bool { return ins.etcd.TakeMissingSnapshot(ctx, t, *change.Old) }
	stop.Drain = func(ctx context.Context) bool { return ins.drainServers(ctx, in, change) }
	var err error
	if t.Policy().WaitsBeforeWrite {
		err = ins.gate.Wait(ctx, stop)
	} else {
		_, err = ins.gate.WaitForRemedy(ctx, newStop(change))
	}
	if errors.As(err, new(*stopgate.QuorumError)) {
		return &ledger.BlamelessError{Reason: fmt.Sprintf("Pod %s was not changed, because %v", change.Old, err)}
	}
	if errors.As(err, new(*stopgate.LastServerError)) {
		return &peersLostError{&ledger.BlamelessError{Reason: fmt.Sprintf("Pod %s was not changed, because %v", change.Old, err)}}
	}
	return err
}

// peersLostError ends a change during which all other API servers have gone.
type peersLostError struct{ *ledger.BlamelessError }

func (e *peersLostError) Unwrap() error { return e.BlamelessError }

// keepsLastServer reports whether a change must not stop the last working API server.
func keepsLastServer(kind state.ChangeKind, o Options) bool {
	return ledger.PolicyFor(kind).KeepsLastAPIServer && !o.isOverdue
}

// wouldRollbackStopAPIServer reports whether a change has already replaced etcd or an API server. To give the change up
// would then interrupt the API just like its next write.
func (ins *installer) wouldRollbackStopAPIServer(t *ledger.Change) bool {
	if t.Policy().CanBeAbandoned {
		return false
	}
	scan, err := ins.dir.Scan()
	return err != nil || slices.ContainsFunc(t.FromManifests, func(m render.Manifest) bool {
		return stopgate.Stop{Old: m.Pod}.StopsAPIServer() && !manifestset.Contains(scan.Pods(), m)
	})
}

// findFirstStop describes the first Pod that a plan stops among those that run etcd or an API server. Without one, its Old
// is nil.
func (p *plan) findFirstStop() (stop stopgate.Stop) {
	i := slices.IndexFunc(p.changes, etcddata.StopsMember)
	if i < 0 {
		i = slices.IndexFunc(p.changes, isAPIServerStop)
	}
	if i >= 0 {
		stop = newStop(p.changes[i])
	}
	stop.Desired = p.next.Manifests.ListPods()
	stop.IsAlone = func() bool { return !p.needs(safeguard.Peers) }
	stop.KeepsLastServer = keepsLastServer(p.kind, p.Options)
	return stop
}

// checkPeers delays a revision while the API server of a peer is not ready.
func (pf *preflight) checkPeers(ctx context.Context, p *plan) error {
	err := pf.gate.CheckPeers(ctx, p.findFirstStop())
	last, isLast := errors.AsType[*stopgate.LastServerError](err)
	if !isLast && !errors.As(err, new(*stopgate.UnreadyError)) {
		pf.peersWait.end(p)
		return err
	}
	reason := fmt.Sprintf("%s is waiting because it interrupts this node's API server and %v", p.subject(), err)
	if !isLast {
		retryAt := pf.peersWait.retryAt(p, peersRetryInterval)
		return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckPeers, RetryAt: retryAt, Reason: reason}}
	}
	command := "perch sync"
	if p.kind == state.KindRestart {
		command = "perch restart"
	}
	return newLastServerWaitError(reason + "; " + last.Advise(command))
}

func newLastServerWaitError(reason string) error {
	return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckPeers, RetryAt: time.Now().Add(lastServerRetryInterval), Reason: reason}}
}

// awaitTimeSlice makes a change without a rollout slot wait for its time slice, because all nodes may have received it at
// the same moment. The wait before the write would suffice, but a change that has not started can still be held or replaced,
// and takes no needless snapshot if another node goes first.
func (pf *preflight) awaitTimeSlice(ctx context.Context, p *plan) error {
	if p.needsSlot() {
		return nil
	}
	if waited, err := pf.gate.AwaitTimeSlice(ctx, p.findFirstStop()); !waited {
		return err
	}
	return runChecks(ctx, p, []preflightCheck{
		{row: safeguard.Quorum, run: pf.checkQuorum, hasSideEffects: true},
		{row: safeguard.Peers, run: pf.checkPeers, hasSideEffects: true},
	})
}

// checkQuorum delays a change to etcd while the cluster needs this node's member. That applies even to an unhealthy node,
// because losing two members is worse than losing one. An automatic rollback only counts the votes; see waitToStopMember.
func (pf *preflight) checkQuorum(ctx context.Context, p *plan) error {
	for _, member := range pf.findEtcdStops(p) {
		objections, err := pf.gate.QueryQuorum(ctx, newStop(member))
		if err == nil {
			err = p.checkObjections(objections...)
		} else {
			err = fmt.Errorf("%w; %s", err, lifecycle.EtcdFixAdvice)
		}
		if err != nil {
			reason := fmt.Sprintf("%s is waiting because it changes Pod %s, and continues automatically once etcd can spare it: %v",
				p.subject(), member.Old, err)
			retryAt := pf.quorumWait.retryAt(p, quorumRetryInterval)
			return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckEtcd, RetryAt: retryAt, Reason: reason}}
		}
	}
	pf.quorumWait.end(p)
	return nil
}

func newEtcdWaitError(reason string) error {
	return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckEtcd, RetryAt: time.Now().Add(quorumRetryInterval), Reason: reason}}
}

// ObservePeers keeps track of the peers between changes, so that a change does not wait for one that is long gone.
// Call it at least once a minute.
func (r *Rollout) ObservePeers(ctx context.Context) {
	if r.cluster.Peers == nil {
		return
	}
	if scan, err := r.dir.Scan(); err == nil {
		r.cluster.Peers.Observe(ctx, scan.Pods().ListPods())
	}
}
