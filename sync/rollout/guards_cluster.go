package rollout

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// checkOtherNodes applies the guards whose harm depends on the settings of other nodes. It reads those only for the few commits
// that the guards concern, and never from a cache, because a node that has just passed a barrier must not be judged by its past.
func (s *SkewChecker) checkOtherNodes(ctx context.Context, p *plan) error {
	var readErr error
	readNodes := sync.OnceValue(func() (nodes []guard.ClusterNode) {
		nodes, readErr = p.Fleet.ReadVersions(ctx, 0)
		return nodes
	})
	listIssuers := func() [][]string {
		issuers := guard.ListPublishedIssuers(readNodes())
		// The members of etcd reveal the API servers of a fleet that has no access to the Kubernetes API.
		if s.cluster.Peers != nil && s.cluster.Peers.Count(ctx, p.inPlace.ListPods()) > len(issuers) {
			issuers = append(issuers, nil)
		}
		return issuers
	}
	change := guard.Change{Before: p.inPlace, Confirmed: p.from.Manifests, Adopted: p.adopted, After: p.resultingManifests()}
	refusals := guard.CheckFirstIssuer(change, listIssuers)
	delays := guard.CheckOtherMembers(change, readNodes)
	if readErr != nil && p.needsSlot() {
		return newReadVersionsError(p, readErr)
	}
	if err := p.checkObjections(refusals...); err != nil {
		return newRefusalError(lifecycle.CheckGuard, err)
	}
	if p.checkObjections(delays...) == nil {
		return nil
	}
	delay := delays[0]
	reason := fmt.Sprintf("commit %s is waiting because of the rule %s: %s; to force the change, add to the overrides in the fleet file: %s",
		p.next.ShortCommit(), delay.Rule.Name, delay.Reason, delay.Override())
	return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckSkew, Reason: reason, RetryAt: time.Now().Add(skewRetryInterval)}}
}
