package clusterchecks

import (
	"context"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file holds the rules for a host with etcd but no API server. No Pod there fails if the API servers cannot use the member.

// FindEtcdCutoffs returns an objection for each advertised client URL that answers now, and on which etcd would no longer listen.
func (c *Checker) FindEtcdCutoffs(ctx context.Context, p Plan, change guard.Change) (objections []guard.Objection) {
	// A commit that was refused stays so, because it must not slip through while the member restarts.
	wasRefused := c.digestCuttingOffEtcd == p.Next.Digest
	for _, cutoff := range guard.FindEtcdCutoffs(change) {
		if !slices.Contains(objections, cutoff.Objection) && (wasRefused || c.prober.IsListening(ctx, cutoff.Endpoint)) {
			objections = append(objections, cutoff.Objection)
			c.digestCuttingOffEtcd = p.Next.Digest
		}
	}
	return objections
}

// findRefusedDigest returns the revision that the last sync has refused, or an empty string. After a power failure, the agents
// of all hosts may start before their members.
func findRefusedDigest(store *state.Store) string {
	if last := store.LastSync(); last.Outcome == lifecycle.Refused && last.Desired != nil {
		return last.Desired.Digest
	}
	return ""
}

// changesDedicatedEtcd reports whether a member gets a new manifest on a host without an API server.
func changesDedicatedEtcd(installed, next render.Manifests) bool {
	return controlplane.IsEtcdHost(slices.Concat(installed, next).ListPods()) && slices.ContainsFunc(next, func(m render.Manifest) bool {
		return manifestset.RunsEtcd(m) && !manifestset.Contains(installed, m)
	})
}
