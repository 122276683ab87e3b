package etcd

import (
	"cmp"
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
)

// Votes describes the quorum in which the local member takes part. It is zero if no quorum depends on that member, because it is
// down or cut off.
type Votes struct {
	// Voters is the number of voting members, including the local one.
	Voters int
	// Missing names the other voters that cannot acknowledge a write.
	Missing []string
}

// NeedsMember reports whether the cluster would lose its quorum without the local member.
func (v Votes) NeedsMember() bool { return v.Voters > 0 && v.Voters-1-len(v.Missing) <= v.Voters/2 }

// CountVotes returns the quorum of the member of Pod installed. Unlike CheckRestart, it ignores learners, alarms and versions.
//
// A member with a wrong setting for its clients still votes. If it cannot be queried, the other known members are asked, with
// the certificates of Pod confirmed, which may be nil. An error means that none of them has answered for a quorum either.
func (e *Client) CountVotes(ctx context.Context, installed, confirmed *corev1.Pod, known Membership) (Votes, error) {
	votes, localErr := e.countVotesLocally(ctx, installed)
	if localErr == nil {
		return votes, nil
	}
	local, err := e.locateMember(cmp.Or(confirmed, installed))
	if err != nil {
		return Votes{}, localErr
	}
	c, err := e.inspectThroughAny(ctx, local.locateOthers(known.RemoteMembers()))
	if err != nil || c.quorumErr != nil {
		return Votes{}, localErr
	}
	c.localID = known.Local
	if votes := c.describeVotes(); votes.NeedsMember() { // Only the local member can have completed this quorum.
		return votes, nil
	}
	return Votes{}, nil
}

func (e *Client) countVotesLocally(ctx context.Context, pod *corev1.Pod) (Votes, error) {
	local, err := e.locateMember(pod)
	if err != nil {
		return Votes{}, err
	}
	state, err := e.probeState(ctx, local)
	if state == stateNoLeader { // The member that has just died may have been the leader.
		state, err = e.waitForStableState(ctx, local)
	}
	if state != stateHasLeader {
		return Votes{}, err
	}
	c, err := e.inspectCluster(ctx, local)
	if err != nil {
		return Votes{}, err
	}
	for _, m := range c.members {
		if errors.Is(m.err, errTLS) { // The Pod's certificates may be the mistake, and that member may be well.
			return Votes{}, m.err
		}
	}
	return c.describeVotes(), nil
}

func (c cluster) describeVotes() (votes Votes) {
	if self, isMember := c.findLocalMember(); !isMember || self.isLearner {
		return Votes{}
	}
	for _, m := range c.members {
		if m.isLearner {
			continue
		}
		votes.Voters++
		// A member that has just returned acknowledges no new entry until it has the earlier ones.
		canVote := m.status.GetLeader() != 0 && m.status.GetRaftIndex()+maxLagEntries >= c.commitIndex()
		if m.id != c.localID && !canVote {
			votes.Missing = append(votes.Missing, m.name)
		}
	}
	return votes
}

// LacksQuorum reports whether a member is running, but reaches no quorum for Config.Timeout, which outlasts an election.
func (e *Client) LacksQuorum(ctx context.Context, member render.Manifest) bool {
	local, err := e.locateMember(member.Pod)
	if err != nil {
		return false
	}
	for end := time.Now().Add(e.config.Timeout); ; {
		_, members, quorumErr, err := e.queryLocalMember(ctx, local)
		isCutOff := quorumErr != nil && len(members) > 1 // There are no members after an error.
		hasStartedAlone := errors.Is(err, errNoResponse) && local.reportsNoLeader(ctx)
		if !isCutOff && !hasStartedAlone {
			return false
		}
		if !time.Now().Before(end) || !wait.Sleep(ctx, time.Until(end)) {
			return ctx.Err() == nil
		}
	}
}
