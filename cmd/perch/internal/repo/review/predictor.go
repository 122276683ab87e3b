package review

import (
	"slices"
	"sync"

	"github.com/perch-gitops/perch/sync/guard"
)

// predictor returns the objections of the nodes to their changes. It takes from the earlier revision what a node asks its cluster.
type predictor struct {
	// hasSeveralServers reports whether the listed nodes have more than one API server.
	hasSeveralServers func() bool
	// hasSharedMembers reports whether an API server lists several etcd members.
	hasSharedMembers func() bool
	listResults      func() []Result
	// byChange caches the objections, because many nodes have the same change.
	byChange map[string][]guard.Objection
}

func newPredictor(before *Fleet) *predictor {
	return &predictor{
		hasSeveralServers: sync.OnceValue(func() bool {
			count, _ := before.countAPIServers()
			return count > 1
		}),
		hasSharedMembers: sync.OnceValue(func() bool { return len(before.listSharedEndpoints()) > 0 }),
		listResults:      sync.OnceValue(func() []Result { return before.listValidResults() }),
		byChange:         map[string][]guard.Objection{},
	}
}

func (p *predictor) check(t transition) []guard.Objection {
	change, key := t.toGuardChange()
	if _, isCached := p.byChange[key]; !isCached {
		objections := slices.Concat(guard.Check(change), guard.CheckHarm(change))
		if emptyStarts := guard.CheckEtcdHost(change); len(emptyStarts) > 0 && p.hasSharedMembers() {
			objections = append(objections, emptyStarts...)
		}
		p.byChange[key] = objections
	}
	return slices.Concat(p.byChange[key], guard.CheckFirstIssuer(change, func() [][]string { return p.listOtherIssuers(t.Target) }))
}

// listOtherIssuers returns the issuers of the API servers beside a target's own. An overlay that no listed node uses counts
// only if the listed nodes do not decide the matter.
func (p *predictor) listOtherIssuers(target Target) (others [][]string) {
	for _, result := range p.listResults() {
		isOwn := result.id() == target.id() && result.knownNodes == 1
		isUnused := result.knownNodes == 0 && p.hasSeveralServers()
		if issuers := guard.ListIssuers(result.Manifests); len(issuers) > 0 && !isOwn && !isUnused {
			others = append(others, issuers)
		}
	}
	return others
}
