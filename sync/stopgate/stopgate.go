// Package stopgate decides when this node may stop its etcd member or its API server.
//
// Five mechanisms each cover a case of their own:
//
//   - The quorum check keeps a member running while etcd needs it.
//   - The probes of the peers keep an API server running while another one is not ready.
//   - The time slice keeps two nodes from passing these checks at the same moment.
//   - The restart lock does the same without a wait, as long as etcd can grant it.
//   - The transfer of the leadership spares etcd an election.
package stopgate

import (
	"context"
	"errors"
	"time"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/peers"
)

const (
	// lockPollInterval is the time between two attempts to acquire the restart lock.
	lockPollInterval = time.Second
	// lockTimeout is how long a stop waits for the restart lock before it relies on its time slice alone. The lock
	// expires within seconds, so only an etcd that cannot commit writes withholds it for that long, and such an etcd
	// grants it to no other node either.
	lockTimeout = 2 * time.Minute
)

// Cluster provides access to the rest of the control plane. With the zero value, every stop may proceed at once.
type Cluster struct {
	// Etcd is consulted before a member is stopped. If it is nil, the etcd checks are skipped.
	Etcd *Etcd
	// Peers tracks the other API servers. If it is nil, this node does not wait for them.
	Peers *peers.Tracker
}

// Gate waits for the cluster on behalf of one node.
type Gate struct {
	Cluster
	Log logrus.FieldLogger
	// ListPods returns the static Pods that are on the node now.
	ListPods func() ([]*corev1.Pod, error)
	// Sleep waits for a duration, or until the context is canceled.
	Sleep func(context.Context, time.Duration)
	// ReportProgress receives a description of each wait for display.
	ReportProgress func(string)
}

// Stop describes a Pod that is about to be replaced or removed.
type Stop struct {
	// Name is the namespace/name of the Pod.
	Name string
	// Old is nil if no Pod stops, and Next is nil if none replaces it.
	Old, Next *corev1.Pod
	// Desired holds all Pods that the node is about to run. A peer that is ahead may already use their ports.
	Desired []*corev1.Pod
	// Overrides lists the objections of etcd that do not count.
	Overrides []nodeselect.Override
	// HasSlot is true if the node holds a rollout slot.
	HasSlot bool
	// KeepsLeadership is true if the etcd member is expected to keep running after all.
	KeepsLeadership bool
	// AwaitsThirdVoter makes WaitForRemedy keep one of two voters running, because a dead member is being replaced.
	AwaitsThirdVoter bool
	// RenewsLock is true if the node may extend its own restart lock, instead of waiting for it to expire.
	RenewsLock bool
	// KeepsLastServer keeps the last working API server running, however long the others have been down.
	KeepsLastServer bool
	// CannotGiveUp makes Wait continue to wait instead of returning a LastServerError.
	CannotGiveUp bool
	// IsAlone reports whether an operator has requested that the node not wait for its peers. It may be nil, and its result
	// may change during a wait.
	IsAlone func() bool
	// SaveData, if not nil, is called once etcd can spare the member. It reports whether it had anything to do.
	SaveData func(context.Context) bool
	// Drain, if not nil, is called under the restart lock once all checks have passed. If it reports that it has spent time, they
	// are repeated. It is not called if the node relies on its time slice, which leaves no time.
	Drain func(context.Context) bool

	// isRemedy selects the rules of WaitForRemedy.
	isRemedy bool
}

// StopsEtcd reports whether the old Pod runs an etcd member.
func (s Stop) StopsEtcd() bool {
	return s.Old != nil && controlplane.HasComponent(s.Old, controlplane.Etcd)
}

// StopsAPIServer reports whether the old Pod runs an API server, or an etcd member on which one depends.
func (s Stop) StopsAPIServer() bool {
	return s.StopsEtcd() || (s.Old != nil && controlplane.HasComponent(s.Old, controlplane.APIServer))
}

func (s Stop) isAlone() bool { return s.isRemedy || (s.IsAlone != nil && s.IsAlone()) }

// Wait returns nil once a Pod may be stopped. That requires ready API servers on all peers, an etcd that can spare the
// member, and the certainty that no other node stops either at the same moment. It returns a QuorumError if etcd cannot
// spare the member for a minute, and a LastServerError once all peers are gone.
//
// A rollout slot does not give that certainty, because drift repairs and operator rollbacks take no slot. Every stop
// therefore takes the restart lock and waits for the node's time slice. The holder of a slot skips the time slice if all
// other agents are known to use the lock.
func (g Gate) Wait(ctx context.Context, stop Stop) error {
	w := waiter{gate: g, stop: stop}
	for {
		if isOpen, err := w.try(ctx); err != nil || isOpen {
			return err
		}
	}
}

// waiter holds the state of one call of Wait.
type waiter struct {
	gate Gate
	stop Stop
	// verdict is the result of the last probe of the peers.
	verdict peers.Verdict
	// needsTimeSlice is true once the restart lock has turned out to be unavailable.
	needsTimeSlice bool
	// lockedOutSince is the time of the first of the consecutive attempts that found the lock taken, or zero.
	lockedOutSince time.Time
}

// try waits for each condition in turn, and reports whether all of them still hold under the restart lock.
func (w *waiter) try(ctx context.Context) (bool, error) {
	g := w.gate
	needsLock := g.Peers != nil && w.stop.StopsAPIServer()
	usesTimeSlice := !needsLock || !w.canSkipTimeSlice(ctx)
	if isPrepared, err := w.prepare(ctx, usesTimeSlice); !isPrepared || !needsLock {
		return isPrepared, err
	}
	if w.verdict.OverlapRisk != "" {
		g.Log.WithField("pod", w.stop.Name).Info("proceeding without waiting for all other API servers: " + w.verdict.OverlapRisk)
	}
	if !w.stop.StopsEtcd() && w.stop.isAlone() {
		return true, nil
	}
	pods, err := g.ListPods()
	if err != nil {
		return false, err
	}
	var lockErr error
	if !w.stop.RenewsLock || !g.Peers.RenewLock(ctx, pods) {
		lockErr = g.Peers.Lock(ctx, pods, w.stop.StopsEtcd())
	}
	if w.shouldRetryLock(lockErr) {
		g.ReportProgress("waiting because " + lockErr.Error())
		g.Sleep(ctx, lockPollInterval)
		return false, context.Cause(ctx)
	}
	if lockErr != nil && !usesTimeSlice {
		w.needsTimeSlice = true
		return false, context.Cause(ctx)
	}
	if !usesTimeSlice && !w.canSkipTimeSlice(ctx) {
		return false, context.Cause(ctx)
	}
	isOpen, err := w.recheck(ctx, lockErr == nil)
	mayDrain := isOpen && err == nil && !usesTimeSlice && w.stop.Drain != nil
	if !mayDrain || !w.stop.Drain(ctx) {
		return isOpen, err
	}
	if !g.Peers.RenewLock(ctx, pods) {
		return false, context.Cause(ctx)
	}
	return w.recheck(ctx, true)
}

// prepare runs the slow steps that precede a stop. After each of them, the peers and the quorum are checked again. If that
// takes a wait, the earlier steps are outdated, and prepare returns false.
func (w *waiter) prepare(ctx context.Context, usesTimeSlice bool) (bool, error) {
	saveData := func() bool { return w.gate.checksEtcd(w.stop) && w.stop.SaveData != nil && w.stop.SaveData(ctx) }
	awaitTimeSlice := func() bool { return usesTimeSlice && w.gate.waitForTimeSlice(ctx, w.stop, w.verdict.Wait) }
	// The transfer comes last, because another node may hand the leadership back during a wait.
	transferLeadership := func() bool {
		if !w.gate.transferLeadership(ctx, w.stop) {
			return false
		}
		awaitTimeSlice()
		return true
	}
	if _, err := w.waitForCluster(ctx); err != nil {
		return false, err
	}
	for _, step := range []func() bool{saveData, awaitTimeSlice, transferLeadership} {
		if hasTakenTime := step(); !hasTakenTime {
			continue
		}
		if waited, err := w.waitForCluster(ctx); waited || err != nil {
			return false, err
		}
	}
	return ctx.Err() == nil, context.Cause(ctx)
}

// waitForCluster waits for the peers and for the quorum, and reports whether either was missing at first.
func (w *waiter) waitForCluster(ctx context.Context) (waited bool, err error) {
	for {
		var waitedForPeers bool
		if w.verdict, waitedForPeers, err = w.gate.waitForPeers(ctx, w.stop); err != nil {
			return false, err
		}
		waitedForQuorum, err := w.gate.waitForQuorum(ctx, w.stop)
		waited = waited || waitedForPeers || waitedForQuorum
		if isVerdictOutdated := waitedForQuorum && w.gate.checksPeers(w.stop); err != nil || !isVerdictOutdated {
			return waited, err
		}
	}
}

func (w *waiter) canSkipTimeSlice(ctx context.Context) bool {
	if hasPriority := w.stop.HasSlot || w.stop.isRemedy; !hasPriority || w.needsTimeSlice {
		return false
	}
	pods, _ := w.gate.ListPods() // AllUseLock is false without the member's Pod, and the next step reports the error.
	return w.gate.Peers.AllUseLock(ctx, pods)
}

// shouldRetryLock reports whether another node may hold the lock.
func (w *waiter) shouldRetryLock(lockErr error) bool {
	if !errors.Is(lockErr, etcd.ErrLocked) && !errors.Is(lockErr, etcd.ErrLockUnknown) {
		w.lockedOutSince = time.Time{}
		return false
	}
	if w.lockedOutSince.IsZero() {
		w.lockedOutSince = time.Now()
	}
	return time.Since(w.lockedOutSince) < lockTimeout
}

// recheck repeats the checks whose results may be outdated. Those from before the lock was acquired may have missed the
// stop of its previous holder, and the wait for etcd may have lasted until a later time slice.
func (w *waiter) recheck(ctx context.Context, hasLock bool) (bool, error) {
	stopsEtcd := w.stop.StopsEtcd()
	if (hasLock || stopsEtcd) && !w.stop.isAlone() {
		verdict, err := w.gate.probePeers(ctx, w.stop.Desired)
		if err != nil || w.stop.checkVerdict(verdict) != nil {
			return false, err
		}
	}
	if !hasLock || !stopsEtcd || w.gate.Etcd == nil {
		return true, context.Cause(ctx)
	}
	objections, err := w.gate.QueryQuorum(ctx, w.stop)
	canSpareMember := err == nil && len(guard.RemoveOverridden(objections, w.stop.Overrides)) == 0
	return canSpareMember, context.Cause(ctx)
}
