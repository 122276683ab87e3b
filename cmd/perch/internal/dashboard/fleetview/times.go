package fleetview

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// This file judges published times by the API server's clock. It needs no running agent, and judges nothing that was not published.

const (
	// fetchTolerance is added to a node's gap between polls. It covers a slow fetch, and the backoff after a few failed ones.
	fetchTolerance = 15 * time.Minute
	// stallTolerance is how long a rollout may make no progress without a planned reason.
	stallTolerance = 15 * time.Minute
)

func (j judge) hasExpiredCertificate(n Node) bool {
	return n.ControlPlane != nil && n.ControlPlane.Certificate != nil && j.Time.After(n.ControlPlane.Certificate.NotAfter)
}

func (j judge) hasOverdueBackup(n Node) bool {
	if n.ControlPlane == nil || n.ControlPlane.BackupDue.IsZero() || n.isInMaintenance() {
		return false
	}
	return j.Time.Sub(n.ControlPlane.BackupDue) > state.BackupOverdueDelay
}

// findMissingLeader reports a stale Lease, unless the only node that could renew it is changing.
func (j judge) findMissingLeader() Verdict {
	isChanging := slices.ContainsFunc(j.nodes, func(n Node) bool { return n.ControlPlane != nil && n.isChanging(j.Time) })
	for _, leader := range j.Leaders {
		age := duration.HumanDuration(j.Time.Sub(leader.RenewedAt))
		if leader.IsAbandoned && !isChanging { // The change may bring the component back.
			reason := fmt.Sprintf("no node runs a %s, and none has renewed its Lease for %s; restore the Pod in Git, or if that is intended, "+
				"delete the Lease %s/%s to end this finding", leader.Component, age, leader.Namespace, leader.Name)
			return Verdict{State: VerdictNeedsAttention, Reason: reason, Command: "git log -S " + leader.Component}
		}
		candidates := filter(j.nodes, func(n Node) bool {
			return n.ControlPlane != nil && slices.Contains(n.ControlPlane.Leases, leader.Lease)
		})
		if !leader.IsStale || len(candidates) == 0 || (len(candidates) == 1 && candidates[0].isChanging(j.Time)) {
			continue
		}
		reason := fmt.Sprintf("no %s has renewed its Lease for %s, so none leads or etcd rejects writes", leader.Component, age)
		return Verdict{State: VerdictNeedsAttention, Reason: reason, Command: "perch status", Node: candidates[0].Name}
	}
	return Verdict{}
}

// findSilentNodes reports the nodes that lack a commit long after another node that follows the same has fetched it.
func (v *view) findSilentNodes(j judge) Verdict {
	byRef := map[string][]fleet.Member{}
	isHead := map[string]bool{}
	for _, m := range v.Members {
		byRef[m.Overview.Follows] = append(byRef[m.Overview.Follows], m)
		isHead[m.Newest] = true
	}
	isLate := map[string]bool{}
	for _, members := range byRef {
		arrivals := findArrivals(members)
		latest := findTargetCommit(members, arrivals)
		arrival, isKnown := arrivals[latest]
		for _, m := range members {
			gap := time.Duration(m.Overview.PollGapSeconds) * time.Second
			hasFetched := m.DesiredCommit == latest || m.Newest != "" || isHead[m.DesiredCommit]
			isOverdue := isKnown && gap > 0 && v.Time.Sub(arrival)-gap > fetchTolerance
			isLate[m.Name] = isOverdue && !hasFetched
		}
	}
	const finding = " not fetched the latest commit long after the others"
	return j.findNodes("has"+finding+"; check that its agent is running", "have"+finding+"; check that their agents are running", func(n Node) bool {
		return isLate[n.Name] && (n.State == StateBehind || n.State == StateDone)
	})
}

// findArrivals returns the earliest time at which any member is known to have had each commit. A commit that changes nothing on a
// node leaves no other trace of its order there. A restart of the agent resets TargetSince, but not RunningSince.
func findArrivals(members []fleet.Member) map[string]time.Time {
	arrivals := map[string]time.Time{}
	add := func(commit string, at time.Time) {
		if !at.IsZero() {
			arrivals[commit] = wait.Earliest(arrivals[commit], at)
		}
	}
	for _, m := range members {
		add(m.Commit, m.RunningSince)
		if m.Overview.FetchFailingSince.IsZero() {
			add(m.DesiredCommit, m.Overview.TargetSince)
		}
	}
	return arrivals
}

// findStalledRollout reports the waiting nodes of a rollout that has stalled, although no window, soak or poll is to come.
func (j judge) findStalledRollout() Verdict {
	isRecent := func(t time.Time) bool { return j.Time.Sub(t) <= stallTolerance }
	isOnItsWay := func(n Node) bool {
		return n.Slot != nil || n.State == StateBehind || isRecent(n.Since) || isRecent(n.polling.TargetSince)
	}
	if slices.ContainsFunc(j.nodes, isOnItsWay) {
		return Verdict{}
	}
	isPlanned := slices.ContainsFunc(j.nodes, func(n Node) bool { return n.WaitingFor == lifecycle.CheckWindow }) ||
		slices.ContainsFunc(j.groups, func(g Group) bool {
			soak, _ := time.ParseDuration(g.Soak) // It is empty without a soak.
			return slices.ContainsFunc(g.Nodes, func(n Node) bool { return isRecent(n.RunningSince.Add(soak)) })
		})
	isStalled := func(n Node) bool {
		return n.State == StateWaiting && n.WaitingFor != "" && n.WaitingFor != lifecycle.CheckWindow && !n.polling.TargetSince.IsZero()
	}
	waitsForOthers := func(n Node) bool {
		return slices.Contains([]string{lifecycle.CheckSlot, lifecycle.CheckBarrier, lifecycle.CheckSkew}, n.WaitingFor)
	}
	const singular, plural = "keeps waiting, and the rollout has stalled", "keep waiting, and the rollout has stalled"
	return cmp.Or(
		j.findNodes(singular, plural, func(n Node) bool { return isStalled(n) && !waitsForOthers(n) }),
		j.findNodes(singular, plural, func(n Node) bool { return isStalled(n) && !isPlanned }),
	)
}
