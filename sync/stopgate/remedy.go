package stopgate

import (
	"context"
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/sync/etcd"
)

// minRedundantVoters is the size of the smallest cluster that can spare a member. In a smaller one, a wait would never end.
const minRedundantVoters = 3

// WaitForRemedy is like Wait for a stop that repairs this node, such as that of a rollback. Only a working etcd member waits,
// and only for the restart lock or its time slice, because other nodes may be rolling back too. The first result reports
// whether it has. If the quorum needs the member, the error is an immediate QuorumError.
func (g Gate) WaitForRemedy(ctx context.Context, stop Stop) (hasWaited bool, err error) {
	votes, _ := g.CountVotes(ctx, stop) // No quorum is known to need a member whose cluster cannot be queried.
	if votes.Voters < minRedundantVoters || ctx.Err() != nil {
		return false, context.Cause(ctx)
	}
	if err := checkVotes(votes); err != nil {
		return false, &QuorumError{Cause: err}
	}
	stop.isRemedy = true
	return true, g.Wait(ctx, stop)
}

// CountVotes returns the quorum from which a stop would take a member. It is zero for a Pod other than etcd.
func (g Gate) CountVotes(ctx context.Context, stop Stop) (etcd.Votes, error) {
	if !g.checksEtcd(stop) {
		return etcd.Votes{}, nil
	}
	var known etcd.Membership
	if g.Peers != nil {
		known = g.Peers.Membership()
	}
	return g.Etcd.CountVotes(ctx, stop.Old, stop.Next, known)
}

func checkVotes(votes etcd.Votes) error {
	if votes.Voters < minRedundantVoters || !votes.NeedsMember() {
		return nil
	}
	return fmt.Errorf("the vote of member %s is missing", strings.Join(votes.Missing, " and of member "))
}
