package etcd

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// newObjection returns a slice with one objection that cannot be overridden.
func newObjection(format string, args ...any) []guard.Objection {
	return []guard.Objection{guard.EtcdHealth.Object(fmt.Sprintf(format, args...))}
}

// newAdvisedObjection returns a slice with one objection to a problem that has a remedy.
func newAdvisedObjection(rule *guard.Rule, problem, fix string) []guard.Objection {
	advice := lifecycle.Advice{Problem: problem, Fix: fix}
	objection := rule.Object(advice.String())
	objection.Advice = advice
	return []guard.Objection{objection}
}

// checkRestart returns the objections to stopping the local member. The remaining members must be able to operate
// without it.
func (c cluster) checkRestart(next *version.Version) []guard.Objection {
	objections := c.checkHealth()
	if len(objections) == 0 && c.quorumErr != nil && len(c.members) > 1 {
		fix := "check the members' disk and network latency"
		if self, _ := c.findLocalMember(); self.status.GetLeader() == 0 {
			fix = "this node's member has no leader; run `perch etcd status` on another node to see whether it is still a member"
		}
		objections = newAdvisedObjection(guard.EtcdHealth, fmt.Sprintf("the member list could not be confirmed by a quorum in time (%v)", c.quorumErr), fix)
	}
	return slices.Concat(objections, c.checkData(next), c.checkQuorum())
}

// checkData returns the objections that apply even if no quorum depends on the local member.
func (c cluster) checkData(next *version.Version) []guard.Objection {
	return slices.Concat(c.checkVersions(next), c.checkPatchVersions(next), c.checkAlarms())
}

// checkForcedCluster objects to starting a member with force-new-cluster while its cluster has a leader and other members.
// The setting may have been left in the manifest after a recovery, and acts at every start.
func (c cluster) checkForcedCluster(next *corev1.Pod) []guard.Objection {
	member, found := controlplane.Find(next, controlplane.Etcd)
	if !found || len(c.members) == 1 || !controlplane.FindEtcdStorage(next, member, readConfigFile).ForcesNewCluster {
		return nil
	}
	return newObjection("the member would start with force-new-cluster, and permanently remove the %d other members from a working cluster; "+
		"remove the setting", len(c.members)-1)
}

// checkHealth returns an objection for each learner and each unhealthy remote member.
func (c cluster) checkHealth() (objections []guard.Objection) {
	leader, committed := c.leaderID(), c.commitIndex()
	for _, m := range c.members {
		var reason, fix string
		switch {
		case !m.hasStarted && m.id != c.localID: // Such a learner cannot be promoted.
			reason = fmt.Sprintf("member %s was added but has not started", m)
			fix = fmt.Sprintf("unless its node is joining right now, start it, or remove it (perch etcd remove-member %x)", m.id)
		case m.isLearner || m.status.GetIsLearner():
			reason = fmt.Sprintf("member %s is still a learner", m)
			fix = fmt.Sprintf("wait until it is promoted (etcdctl member promote %x)", m.id)
			if m.err != nil {
				fix = fmt.Sprintf("it does not respond, so repair it and promote it (etcdctl member promote %[1]x), "+
					"or remove it (perch etcd remove-member %[1]x)", m.id)
			}
		case m.id == c.localID:
		case m.err != nil:
			reason = fmt.Sprintf("member %s is not healthy (%v)", m, m.err)
			fix = fmt.Sprintf("wait if it is being updated or restarted, otherwise repair it; if its node "+
				"is permanently gone, remove it (perch etcd remove-member %x)", m.id)
		case m.status.GetLeader() == 0:
			reason = fmt.Sprintf("member %s has no leader", m)
			fix = "check its connectivity to the other members"
		case m.status.RaftAppliedIndex+maxLagEntries < committed:
			reason = fmt.Sprintf("member %s has applied raft index %d and must catch up to %d", m, m.status.RaftAppliedIndex, committed)
			fix = "wait until it has caught up"
		case m.status.Leader != leader:
			reason = fmt.Sprintf("member %s follows a different leader (%x) than the other members (%x)", m, m.status.Leader, leader)
			fix = "wait until they agree"
		default:
			for _, message := range m.status.GetErrors() {
				// Alarms are skipped because every member reports them.
				if reason == "" && !alarmPattern.MatchString(message) {
					reason = fmt.Sprintf("member %s reports an error: %s", m, message)
				}
			}
		}
		if reason != "" {
			objections = append(objections, newAdvisedObjection(guard.EtcdHealth, reason, fix)...)
		}
	}
	return objections
}

// maxLagEntries is the number of committed entries that a healthy member may have yet to apply. Some lag is normal
// because clients keep writing. A member that is far behind would stall all writes once the quorum depends on it. etcd
// itself rejects writes at a gap of 5,000 (maxGapBetweenApplyAndCommitIndex in server/etcdserver/v3_server.go).
const maxLagEntries = 1000

// leaderID returns the leader of the local member or, failing that, of the first member that has one. If it returns 0,
// there is no quorum to lose.
func (c cluster) leaderID() uint64 {
	self, _ := c.findLocalMember()
	leader := self.status.GetLeader()
	for _, m := range c.members {
		leader = cmp.Or(leader, m.status.GetLeader())
	}
	return leader
}

var alarmPattern = regexp.MustCompile(`alarm:\s*([A-Z_]+)`)

// checkAlarms returns an objection for each active alarm. An alarm is raised by one member and reported by all.
func (c cluster) checkAlarms() (objections []guard.Objection) {
	for _, name := range c.listAlarms() {
		if name == "NOSPACE" {
			objections = append(objections, newAdvisedObjection(guard.EtcdNoSpace, "alarm NOSPACE is active: the database has reached its quota and rejects writes",
				"run `perch etcd defrag`; if this change raises --quota-backend-bytes, override this guard")...)
		} else {
			objections = append(objections, newAdvisedObjection(guard.EtcdHealth, "alarm "+name+" is active: the members' data may be inconsistent",
				"run `perch etcd status` to find the damaged member")...)
		}
	}
	return objections
}

// checkVersions keeps all members within one minor version of each other, as etcd requires
// (https://etcd.io/docs/v3.6/upgrades/upgrading-etcd/).
func (c cluster) checkVersions(next *version.Version) []guard.Objection {
	low, high := next, next
	lowLabel, highLabel := "the new version", "the new version"
	for _, m := range c.members {
		v, err := version.ParseGeneric(m.status.GetVersion())
		if err != nil {
			continue
		}
		if low == nil || v.LessThan(low) {
			low = v
			lowLabel = "member " + m.name
		}
		if high == nil || high.LessThan(v) {
			high = v
			highLabel = "member " + m.name
		}
	}
	if low == nil {
		return nil
	}
	if low.Major() == high.Major() && high.Minor()-low.Minor() <= 1 {
		return nil
	}
	return newAdvisedObjection(guard.EtcdHealth, fmt.Sprintf("%s is etcd %s and %s is %s, which are more than one minor version apart", lowLabel, low, highLabel, high),
		"move all members to an intermediate version first")
}

// checkQuorum objects if the cluster would lose its quorum without the local member.
func (c cluster) checkQuorum() []guard.Objection {
	remaining, voters, quorum := c.countVotes(func(m member) bool { return m.id != c.localID && m.status.GetLeader() != 0 })
	switch {
	case voters <= 1 || remaining >= quorum:
		return nil
	case voters == 2:
		return newAdvisedObjection(guard.TwoEtcdMembers, "a two-member cluster needs both members for a quorum, so etcd is unavailable while either restarts",
			"add a third member, or override this guard to accept the downtime")
	}
	return newObjection("stopping this member would leave %d of %d members, but a quorum requires %d", remaining, voters, quorum)
}

// countVotes returns the number of matching voters, the total number of voters, and the quorum size. Learners do not
// vote.
func (c cluster) countVotes(matches func(member) bool) (matching, voters, quorum int) {
	for _, m := range c.members {
		if m.isLearner {
			continue
		}
		voters++
		if matches(m) {
			matching++
		}
	}
	return matching, voters, voters/2 + 1
}
