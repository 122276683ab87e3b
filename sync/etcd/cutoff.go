package etcd

import "context"

// inspectWithoutMember returns the cluster as a member with a leader knows it, and reports whether it works without the local member. The
// member list in localView may be stale, because a member without a leader learns of no change to it.
func (e *Client) inspectWithoutMember(ctx context.Context, local localMember, localView cluster) (cluster, bool) {
	var followers []Member
	for _, m := range localView.members {
		if m.status.GetLeader() != 0 {
			followers = append(followers, Member{Name: m.name, ClientURLs: []string{m.endpoint}})
		}
	}
	c, err := e.inspectThroughAny(ctx, local.locateOthers(followers))
	if err != nil {
		return cluster{}, false
	}
	c.localID = localView.localID
	for i, m := range c.members {
		if m.id == c.localID { // The member may have found a leader meanwhile, and its advertised URL may be wrong.
			c.members[i].status = e.statusAt(ctx, local)
		}
	}
	return c, c.isLocalMemberCutOff()
}

// isLocalMemberCutOff reports whether the local member is a voter without a leader, while a quorum of the confirmed members
// follows one. Its restart then costs no vote. The remaining members need not be healthy, or two that are cut off would wait for
// each other.
func (c cluster) isLocalMemberCutOff() bool {
	self, _ := c.findLocalMember()
	isLeaderlessVoter := self.status != nil && self.status.GetLeader() == 0 && !self.isLearner
	leader := c.leaderID()
	followers, _, quorum := c.countVotes(func(m member) bool { return m.status.GetLeader() == leader })
	hasOtherLeader := leader != 0 && leader != c.localID
	return isLeaderlessVoter && hasOtherLeader && followers >= quorum && c.quorumErr == nil
}
