package clusterchecks

import (
	"context"
	"slices"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/rollout/etcddata"
)

// FindPeerCutoffs returns an objection for each listener that a change takes away while other members use it.
func (c *Checker) FindPeerCutoffs(ctx context.Context, p Plan, change guard.Change, member etcddata.Member) (objections []guard.Objection) {
	for _, cutoff := range guard.FindPeerCutoffs(change) {
		var isInUse bool
		switch membership, err := member.Membership(ctx, cutoff.Member.Pod); {
		case err == nil:
			isInUse = c.isUsedByPeers(ctx, cutoff, membership)
		case c.refusedPeerListeners[cutoff.Endpoint] || c.digestCuttingOffEtcd == p.Next.Digest:
			isInUse = true // The commit must not slip through while the member restarts.
			cutoff.Reason += "; the member does not respond now, so if this change repairs it, run `perch retry`"
		default: // A member that is down serves no peer. A revert that repairs a stalled one no longer advertises the URL.
			isInUse = slices.ContainsFunc(cutoff.AdvertisedURLs, cutoff.Drops) && !member.IsDown(ctx, cutoff.Member)
		}
		c.refusedPeerListeners[cutoff.Endpoint] = isInUse
		if isInUse {
			objections = append(objections, cutoff.Objection)
		}
	}
	return objections
}

// isUsedByPeers reports whether the member list leads other members to a listener. A host may have lost its old address already.
func (c *Checker) isUsedByPeers(ctx context.Context, cutoff guard.PeerCutoff, membership etcd.Membership) bool {
	isListed := slices.ContainsFunc(membership.Members, func(m etcd.Member) bool {
		return m.ID == membership.Local && slices.ContainsFunc(m.PeerURLs, cutoff.Drops)
	})
	hasPeers := isListed && len(membership.Members) > 1
	return hasPeers && (!cutoff.IsAddressChange() || c.prober.IsListening(ctx, cutoff.Endpoint))
}
