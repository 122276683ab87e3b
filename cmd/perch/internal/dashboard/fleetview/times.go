package fleetview

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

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
	for _, leader := range j.Leaders {
		candidates := filter(j.nodes, func(n Node) bool {
			return n.ControlPlane != nil && slices.Contains(n.ControlPlane.Leases, leader.Lease)
		})
		if !leader.IsStale || len(candidates) == 0 || (len(candidates) == 1 && candidates[0].isChanging(j.Time)) {
			continue
		}
		reason := fmt.Sprintf("no %s has renewed its Lease for %s, so none leads or etcd rejects writes", leader.Component, duration.HumanDuration(j.Time.Sub(leader.RenewedAt)))
		return Verdict{State: VerdictNeedsAttention, Reason: reason, Command: "perch status; perch etcd status", Node: candidates[0].Name}
	}
	return Verdict{}
}

// findSilentNodes reports the nodes that lack a commit long after another node that follows the same has fetched it.
func (v *view) findSilentNodes(j judge) Verdict {
	age := map[string]time.Duration{}
	for _, m := range v.Members {
		if p := m.Overview.Polling; m.DesiredCommit == v.commit && !p.TargetSince.IsZero() {
			age[p.Follows] = max(age[p.Follows], v.Time.Sub(p.TargetSince))
		}
	}
	return j.findNodes("has not fetched the latest commit long after the others", "have not fetched the latest commit long after the others", func(n Node) bool {
		gap := time.Duration(n.polling.PollGapSeconds) * time.Second
		return n.State == StateBehind && gap > 0 && age[n.polling.Follows]-gap > fetchTolerance
	})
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
