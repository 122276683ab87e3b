package stopgate

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/sync/etcd"
)

// minRedundantVoters is the size of the smallest cluster that can spare a member. In a smaller one, a wait may never end.
const minRedundantVoters = 3

// WaitForRemedy is like Wait for a stop that repairs this node, such as that of a rollback. Only a working etcd member waits,
// and only for the restart lock or its time slice, because other nodes may be rolling back too. The first result reports
// whether it has. If the quorum needs the member, the error is an immediate QuorumError.
func (g Gate) WaitForRemedy(ctx context.Context, stop Stop) (hasWaited bool, err error) {
	votes, _ := g.CountVotes(ctx, stop) // No quorum is known to need a member whose cluster cannot be queried.
	if ctx.Err() != nil {
		return false, context.Cause(ctx)
	}
	if err := stop.checkVotes(votes); err != nil {
		return false, &QuorumError{Cause: err}
	}
	if votes.Voters < minRedundantVoters {
		return false, nil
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

func (s Stop) checkVotes(votes etcd.Votes) error {
	if s.AwaitsThirdVoter && votes.Voters == 2 {
		return errors.New("only two voting members remain; add a third one, or run `perch sync --alone` to accept an outage of etcd while this one restarts")
	}
	if votes.Voters < minRedundantVoters || !votes.NeedsMember() {
		return nil
	}
	return fmt.Errorf("the vote of member %s is missing", strings.Join(votes.Missing, " and of member "))
}
