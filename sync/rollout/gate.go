package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/stopgate"
)

// This file asks package stopgate whether a change may stop etcd or the API server.

const (
	// peersRetryInterval is the delay before a waiting revision checks the peers again.
	peersRetryInterval = 10 * time.Second
	// quorumRetryInterval is the delay before a waiting revision checks the quorum again. An election takes only seconds,
	// whereas the next poll may be a day away.
	quorumRetryInterval = 30 * time.Second
)

func (r *Rollout) gate() stopgate.Gate {
	listPods := func() ([]*corev1.Pod, error) {
		scan, err := r.Dir.Scan()
		return scan.Pods().ListPods(), err
	}
	return stopgate.Gate{Cluster: r.Cluster, Log: r.Log, ListPods: listPods, Sleep: r.waiter().sleep, ReportProgress: r.waiter().reportProgress}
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

func isEtcdStop(change manifestdir.Change) bool      { return newStop(change).StopsEtcd() }
func isAPIServerStop(change manifestdir.Change) bool { return newStop(change).StopsAPIServer() }

// waitToWrite waits until a change may stop the Pod that it replaces or removes. If etcd can no longer spare its member, the
// change is given up, and retried once etcd allows it.
func (r *Rollout) waitToWrite(ctx context.Context, t *transaction, change manifestdir.Change) error {
	if !t.policy().waitsBeforeWrite {
		return nil
	}
	stop := newStop(change)
	stop.Desired = t.to.ListPods()
	stop.Overrides = t.Overrides
	stop.HasSlot = t.options.AcquireSlot != nil && t.policy().needsSlot
	stop.IsAlone = t.options.IsAlone
	stop.SaveData = func(ctx context.Context) bool { return r.etcd().takeMissingSnapshot(ctx, t, *change.Old) }
	err := r.gate().Wait(ctx, stop)
	if errors.As(err, new(*stopgate.QuorumError)) {
		return &blamelessError{fmt.Sprintf("Pod %s was not changed, because %v", change.Old, err)}
	}
	return err
}

// findFirstStop describes the first Pod that a plan stops among those that run etcd or an API server. Without one, its Old
// is nil.
func (p *plan) findFirstStop() (stop stopgate.Stop) {
	i := slices.IndexFunc(p.changes, isEtcdStop)
	if i < 0 {
		i = slices.IndexFunc(p.changes, isAPIServerStop)
	}
	if i >= 0 {
		stop = newStop(p.changes[i])
	}
	stop.Desired = p.next.Manifests.ListPods()
	stop.IsAlone = p.IsAlone
	return stop
}

// checkPeers delays a revision while the API server of a peer is not ready.
func (r *Rollout) checkPeers(ctx context.Context, p *plan) error {
	err := r.gate().CheckPeers(ctx, p.findFirstStop())
	if errors.As(err, new(*stopgate.UnreadyError)) {
		reason := fmt.Sprintf("%s is waiting because it interrupts this node's API server and %v", p.subject(), err)
		return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckPeers, RetryAt: time.Now().Add(peersRetryInterval), Reason: reason}}
	}
	return err
}

// awaitTimeSlice makes a change without a rollout slot wait for its time slice, because all nodes may have received it at
// the same moment. The wait before the write would suffice, but a change that has not started can still be held or replaced,
// and takes no needless snapshot if another node goes first.
func (r *Rollout) awaitTimeSlice(ctx context.Context, p *plan) error {
	if p.needsSlot(r.Store) {
		return nil
	}
	if waited, err := r.gate().AwaitTimeSlice(ctx, p.findFirstStop()); !waited {
		return err
	}
	return runChecks(ctx, p, []preflightCheck{{run: r.checkQuorum, hasSideEffects: true}, {run: r.checkPeers, hasSideEffects: true}})
}

// checkQuorum delays a change to etcd while the cluster needs this node's member. That applies even to an unhealthy node,
// because losing two members is worse than losing one. Only an automatic rollback skips the check, because its member is
// usually down already.
func (r *Rollout) checkQuorum(ctx context.Context, p *plan) error {
	for _, member := range r.etcd().findEtcdStops(p) {
		objections, err := r.gate().QueryQuorum(ctx, newStop(member))
		if err == nil {
			err = p.checkObjections(objections...)
		}
		if err != nil {
			return newEtcdWaitError(fmt.Sprintf("%s is waiting because it changes Pod %s, and continues automatically once etcd can spare it: %v",
				p.subject(), member.Old, err))
		}
	}
	return nil
}

func newEtcdWaitError(reason string) error {
	return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckEtcd, RetryAt: time.Now().Add(quorumRetryInterval), Reason: reason}}
}

func (o Options) shouldSkipPeers() bool { return o.IsAlone != nil && o.IsAlone() }

// ObservePeers keeps track of the peers between changes, so that a change does not wait for one that is long gone.
// Call it at least once a minute.
func (r *Rollout) ObservePeers(ctx context.Context) {
	if r.Cluster.Peers == nil {
		return
	}
	if scan, err := r.Dir.Scan(); err == nil {
		r.Cluster.Peers.Observe(ctx, scan.Pods().ListPods())
	}
}

func (r *Rollout) peerWarnings(ctx context.Context) []state.Warning {
	if r.Cluster.Peers == nil {
		return nil
	}
	scan, err := r.Dir.Scan()
	if err != nil {
		return nil // The sync reports this error.
	}
	return r.Cluster.Peers.Warnings(ctx, scan.Pods().ListPods())
}
