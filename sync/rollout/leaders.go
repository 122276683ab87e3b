package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
)

// This file checks that a change leaves a controller manager or scheduler that can lead. A standby is healthy even if it
// exits as soon as it leads. Any node's instance may lead, so the node that replaces the last old instance finds out.

const (
	// steadyLeaderAge is how long a holder must have had a Lease to count as a working leader.
	steadyLeaderAge = 10 * time.Second
	// leaseInterval is the shortest time between two reads of a Lease.
	leaseInterval = time.Second
	// steadyLeaderTimeout limits the wait for a working leader before a change. It outlasts the default lease duration and
	// steadyLeaderAge, so that an election in progress is not mistaken for a component that has no leader.
	steadyLeaderTimeout = 30 * time.Second
	// unreadableLeaseTimeout is how long a Lease may be unreadable before its check is skipped.
	unreadableLeaseTimeout = time.Minute
	// maxLeaderExits is how often this node's instance may take the Lease and exit before the revision is blamed.
	maxLeaderExits = 2
	// maxElections is the number of lease durations that are added to the health timeout.
	maxElections = 2
)

// Leases reads the Leases of controller managers and schedulers; see health.Leases.
type Leases interface {
	// ReadLease returns controlplane.ErrNoElection if the Pod has no Lease.
	ReadLease(ctx context.Context, manifest render.Manifest) (health.Lease, error)
}

// NoLeases implements Leases for a node on which no change is checked for leaving a working leader.
type NoLeases struct{}

// ReadLease implements Leases.
func (NoLeases) ReadLease(context.Context, render.Manifest) (health.Lease, error) {
	return health.Lease{}, controlplane.ErrNoElection
}

func hasSteadyHolder(lease health.Lease) bool {
	return lease.Holder != "" && lease.RenewedAt.Sub(lease.AcquiredAt) >= steadyLeaderAge
}

// findLeaders records which of the Pods that a change restarts have a working leader now. It never objects.
func (pf *preflight) findLeaders(ctx context.Context, p *plan) error {
	if p.replaces != nil { // The change that is being replaced may have taken the leader away already.
		p.leaderFiles = slices.Clone(p.replaces.LeaderFiles)
	}
	deadline := time.Now().Add(steadyLeaderTimeout)
	for _, old := range manifestset.SelectFiles(p.inPlace, manifestset.Files(p.writtenManifests())) {
		if !slices.Contains(p.leaderFiles, old.File) && pf.waitForSteadyLeader(ctx, old, deadline) {
			p.leaderFiles = append(p.leaderFiles, old.File)
		}
	}
	return nil
}

// waitForSteadyLeader reports whether the Lease of a Pod has a working leader by the deadline.
func (pf *preflight) waitForSteadyLeader(ctx context.Context, manifest render.Manifest, deadline time.Time) bool {
	first, err := pf.leases.ReadLease(ctx, manifest)
	for lease := first; err == nil; lease, err = pf.leases.ReadLease(ctx, manifest) {
		// A renewal also proves that the holder is alive if its clock differs from this node's.
		isAlive := time.Since(lease.RenewedAt).Abs() < lease.Duration || !lease.RenewedAt.Equal(first.RenewedAt)
		if hasSteadyHolder(lease) && isAlive {
			return true
		}
		if lease.RenewedAt.IsZero() || !time.Now().Before(deadline) {
			return false
		}
		pf.waiter.Sleep(ctx, leaseInterval)
		if ctx.Err() != nil {
			return false
		}
	}
	if !errors.Is(err, controlplane.ErrNoElection) && ctx.Err() == nil {
		pf.log.WithError(err).WithField("pod", manifest.String()).Info("not checking that the new Pod can lead")
	}
	return false
}

// leaderChecker follows the Leases of a change during one health check.
// It waits for any leader, because forcing an election would interrupt a working leader on every node's turn. The last
// node to replace an old instance learns the same, and its rollback restores one that works.
type leaderChecker struct {
	leases  Leases
	log     logrus.FieldLogger
	timeout time.Duration

	elections []*election
	// healthyAt is when the Pods were first healthy, so that their old containers had exited. It is zero until then.
	healthyAt time.Time
	readAt    time.Time
}

// election is what a health check has seen of one Lease.
type election struct {
	pod render.Manifest
	// previous is the Pod before the change, or nil.
	previous *render.Manifest

	// last is the last record that was read, at readAt. readAt is zero before the first one.
	last   health.Lease
	readAt time.Time
	// isSettled is true while the Lease has a working leader, and once it is skipped.
	isSettled, isSkipped bool
	// localTerms counts the local processes that have taken the Lease, and baseRestarts is the Pod's restart count from
	// before the first of them.
	localTerms   int
	baseRestarts int32
}

// watchLeaders returns the check of the leaders among the given Pods, or nil if none needs a leader.
func (c *healthChecker) watchLeaders(running render.Manifests, timeout time.Duration) health.ClusterCheck {
	checker := &leaderChecker{leases: c.leases, log: c.log, timeout: timeout}
	for _, pod := range manifestset.SelectFiles(running, c.in.LeaderFiles) {
		checker.elections = append(checker.elections, &election{pod: pod, previous: c.in.FromManifests.Of(pod.File)})
	}
	if len(checker.elections) == 0 {
		return nil
	}
	return checker.check
}

// check reports whether every Lease has a working leader. It returns a *health.UnhealthyError if one will not get any.
func (c *leaderChecker) check(ctx context.Context, isHealthy bool, countRestarts func(render.Manifest) int32) (bool, error) {
	if isHealthy && c.healthyAt.IsZero() {
		c.healthyAt = time.Now()
	}
	if time.Since(c.readAt) >= leaseInterval {
		c.readAt = time.Now()
		for _, e := range c.elections {
			if err := c.checkElection(ctx, e, countRestarts); err != nil {
				return false, err
			}
		}
	}
	return !slices.ContainsFunc(c.elections, func(e *election) bool { return !e.isSettled }), nil
}

func (c *leaderChecker) checkElection(ctx context.Context, e *election, countRestarts func(render.Manifest) int32) error {
	if e.isSkipped {
		return nil
	}
	lease, err := c.readElection(ctx, e)
	if err != nil {
		c.skipIfUnreadable(e, err)
		return context.Cause(ctx)
	}
	restarts := countRestarts(e.pod)
	e.observe(lease, restarts, !c.healthyAt.IsZero() && !e.readAt.Before(c.healthyAt))
	if min(e.localTerms, int(restarts-e.baseRestarts)) >= maxLeaderExits {
		return &health.UnhealthyError{Reason: fmt.Sprintf("pod %s cannot lead: it has taken the Lease %s and exited %d times", e.pod, lease.Name, maxLeaderExits)}
	}
	if timeout := c.timeout + maxElections*lease.Duration; !e.isSettled && c.hasWaited(timeout) {
		// The revision is not blamed, because it may be the fix for instances on other nodes that keep taking the Lease.
		return &health.UnhealthyError{IsExternal: true, Reason: fmt.Sprintf("no instance of pod %s has kept the Lease %s for %s within %s",
			e.pod, lease.Name, steadyLeaderAge, timeout)}
	}
	return nil
}

// hasWaited reports whether a timeout has expired since the Pods were first healthy. Until then, their own deadline applies.
func (c *leaderChecker) hasWaited(timeout time.Duration) bool {
	return !c.healthyAt.IsZero() && time.Since(c.healthyAt) >= timeout
}

// readElection reads a Lease with the new Pod's credential or, failing that, with the previous one. A Pod that cannot read
// its Lease is a healthy standby forever.
func (c *leaderChecker) readElection(ctx context.Context, e *election) (health.Lease, error) {
	lease, err := c.leases.ReadLease(ctx, e.pod)
	if err == nil || e.previous == nil || lease.Name == "" {
		return lease, err
	}
	previous, previousErr := c.leases.ReadLease(ctx, *e.previous)
	if previousErr != nil || previous.Name != lease.Name {
		return lease, err
	}
	return previous, nil
}

func (c *leaderChecker) skipIfUnreadable(e *election, err error) {
	isOverdue := c.hasWaited(unreadableLeaseTimeout) && time.Since(e.readAt) >= unreadableLeaseTimeout
	switch {
	case errors.Is(err, controlplane.ErrNoElection):
	case isOverdue:
		c.log.WithError(err).WithField("pod", e.pod.String()).Warn("not checking that the new Pod can lead")
	default:
		return
	}
	e.isSettled = true
	e.isSkipped = true
}

// observe records one read of the Lease. hadOldExited is true if the old container had exited before the previous read, and
// so cannot have renewed the Lease since.
func (e *election) observe(lease health.Lease, restarts int32, hadOldExited bool) {
	isFirst := e.readAt.IsZero()
	switch {
	case isFirst:
	case lease.Holder != e.last.Holder:
		e.isSettled = false
		if lease.IsLocal {
			e.localTerms++
		}
	case !lease.RenewedAt.Equal(e.last.RenewedAt):
		e.isSettled = hadOldExited && hasSteadyHolder(lease)
	}
	if e.localTerms == 0 {
		e.baseRestarts = restarts
	}
	e.last = lease
	e.readAt = time.Now()
}
