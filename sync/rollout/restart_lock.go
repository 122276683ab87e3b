package rollout

import (
	"context"
	"errors"
	"time"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

const (
	// lockPollInterval is the time between two attempts to acquire the restart lock.
	lockPollInterval = time.Second
	// lockTimeout is how long a change waits for the restart lock before it relies on its time slice alone. The lock
	// expires within seconds, so only an etcd that cannot commit writes withholds it for that long, and such an etcd
	// grants it to no other node either.
	lockTimeout = 2 * time.Minute
)

// stopGate decides when a change may stop an etcd member or an API server.
type stopGate struct {
	r      *Rollout
	t      *transaction
	change manifestdir.Change
	// needsTimeSlice is true once the restart lock has turned out to be unavailable.
	needsTimeSlice bool
	// lockedOutSince is the time of the first of the consecutive attempts that found the lock taken, or zero.
	lockedOutSince time.Time
}

// waitToWrite waits until a change may stop the Pod that it replaces or removes. That requires ready API servers on all
// peers, an etcd that can spare the member, and the certainty that no other node stops either at the same moment.
//
// A rollout slot does not give that certainty, because drift repairs and operator rollbacks take no slot. Every stop
// therefore takes the restart lock and waits for the node's time slice. The holder of a slot skips the time slice if all
// other agents are known to use the lock.
func (r *Rollout) waitToWrite(ctx context.Context, t *transaction, change manifestdir.Change) error {
	needsPeers := isAPIServerStop(change) && t.policy().waitsBeforeWrite
	if r.Peers == nil || !needsPeers {
		return r.waitForQuorum(ctx, t, change, true)
	}
	gate := stopGate{r: r, t: t, change: change}
	for {
		if isOpen, err := gate.try(ctx); err != nil || isOpen {
			return err
		}
	}
}

// try waits for each condition in turn, and reports whether all of them still hold under the restart lock.
func (g *stopGate) try(ctx context.Context) (bool, error) {
	usesTimeSlice := !g.canSkipTimeSlice(ctx)
	if err := g.r.waitForPeers(ctx, g.t, g.change, usesTimeSlice); err != nil {
		return false, err
	}
	if err := g.r.waitForQuorum(ctx, g.t, g.change, usesTimeSlice); err != nil {
		return false, err
	}
	stopsEtcd := isEtcdStop(g.change)
	if !stopsEtcd && g.t.options.shouldSkipPeers() {
		return true, nil
	}
	scan, err := g.r.Dir.Scan()
	if err != nil {
		return false, err
	}
	lockErr := g.r.Peers.Lock(ctx, scan.Pods(), stopsEtcd)
	if g.shouldRetryLock(lockErr) {
		g.r.reportProgress("waiting because " + lockErr.Error())
		g.r.sleep(ctx, lockPollInterval)
		return false, context.Cause(ctx)
	}
	if lockErr != nil && !usesTimeSlice {
		g.needsTimeSlice = true
		return false, context.Cause(ctx)
	}
	if !usesTimeSlice && !g.canSkipTimeSlice(ctx) {
		return false, context.Cause(ctx)
	}
	return g.recheck(ctx, lockErr == nil)
}

func (g *stopGate) canSkipTimeSlice(ctx context.Context) bool {
	hasSlot := g.t.options.AcquireSlot != nil && g.t.policy().needsSlot
	if !hasSlot || g.needsTimeSlice {
		return false
	}
	scan, err := g.r.Dir.Scan()
	return err == nil && g.r.Peers.AllUseLock(ctx, scan.Pods()) // The next step reports the error.
}

// shouldRetryLock reports whether another node may hold the lock.
func (g *stopGate) shouldRetryLock(lockErr error) bool {
	if !errors.Is(lockErr, etcd.ErrLocked) && !errors.Is(lockErr, etcd.ErrLockUnknown) {
		g.lockedOutSince = time.Time{}
		return false
	}
	if g.lockedOutSince.IsZero() {
		g.lockedOutSince = time.Now()
	}
	return time.Since(g.lockedOutSince) < lockTimeout
}

// recheck repeats the checks whose results may be outdated. Those from before the lock was acquired may have missed the
// stop of its previous holder, and the wait for etcd may have lasted until a later time slice.
func (g *stopGate) recheck(ctx context.Context, hasLock bool) (bool, error) {
	stopsEtcd := isEtcdStop(g.change)
	if (hasLock || stopsEtcd) && !g.t.options.shouldSkipPeers() {
		verdict, err := g.r.probePeers(ctx, g.t.to)
		if err != nil || len(verdict.Unready) > 0 {
			return false, err
		}
	}
	if !hasLock || !stopsEtcd || g.r.Etcd == nil {
		return true, context.Cause(ctx)
	}
	objections, err := g.r.queryQuorum(ctx, g.change)
	canSpareMember := err == nil && len(guard.RemoveOverridden(objections, g.t.Overrides)) == 0
	return canSpareMember, context.Cause(ctx)
}
