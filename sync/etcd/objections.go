package etcd

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/guard"
)

// objection builds an objection. Of is what an override has to name, the same on every node; empty: it cannot be overridden.
func objection(of, reason string, args ...any) []guard.Objection {
	return []guard.Objection{{Guard: nodeselect.EtcdQuorum, Of: of, Reason: fmt.Sprintf(reason, args...)}}
}

// objections is the rule. This node's member is about to go down, so the others have to manage without it.
func (c cluster) objections(next *version.Version) []guard.Objection {
	all := c.unhealthy()
	if len(all) == 0 && c.disagree != nil && len(c.members) > 1 {
		all = objection("", "the members do not agree in time on who they are (%v); see that their disks and the network between them are fast enough", c.disagree)
	}
	return slices.Concat(all, c.versions(next), c.patches(next), c.alarms(), c.quorum())
}

// unhealthy names each other member that is not as it has to be.
func (c cluster) unhealthy() (all []guard.Objection) {
	leader, committed := c.leader(), c.committed()
	for _, m := range c.members {
		reason := ""
		switch {
		case m.learner || m.status.GetIsLearner():
			reason = fmt.Sprintf("member %s is a learner still; wait until it is promoted (etcdctl member promote %x)", m, m.id)
		case m.id == c.own:
		case !m.started:
			reason = fmt.Sprintf("member %s was added and has not started; start it, or remove it (etcdctl member remove %x)", m, m.id)
		case m.err != nil:
			reason = fmt.Sprintf("member %s is not healthy (%v); wait if it is being changed or restarts at this moment, else bring it back; if its node is gone for good, remove it (etcdctl member remove %x)", m, m.err, m.id)
		case m.status.GetLeader() == 0:
			reason = fmt.Sprintf("member %s has no leader; see whether it reaches the others", m)
		case m.status.RaftAppliedIndex+mostBehind < committed:
			reason = fmt.Sprintf("member %s has applied raft index %d and has to catch up with %d; wait until it has", m, m.status.RaftAppliedIndex, committed)
		case m.status.Leader != leader:
			reason = fmt.Sprintf("member %s follows another leader (%x) than the others (%x); wait until they agree", m, m.status.Leader, leader)
		default:
			for _, said := range m.status.GetErrors() {
				if reason == "" && !alarm.MatchString(said) { // which all of them repeat
					reason = fmt.Sprintf("member %s says: %s", m, said)
				}
			}
		}
		if reason != "" {
			all = append(all, objection("", "%s", reason)...)
		}
	}
	return all
}

// mostBehind is how many entries a healthy member may still have to apply. There are always some, since clients write meanwhile. A member that is far
// behind would stall all writes once the quorum depends on it. etcd itself refuses writes at 5,000 (maxGapBetweenApplyAndCommitIndex in
// server/etcdserver/v3_server.go).
const mostBehind = 1000

// leader is the one that this node's member follows, or the first of the others that follows one. If it is 0 there is no quorum to lose.
func (c cluster) leader() uint64 {
	own, _ := c.ownMember()
	leader := own.status.GetLeader()
	for _, m := range c.members {
		leader = cmp.Or(leader, m.status.GetLeader())
	}
	return leader
}

var alarm = regexp.MustCompile(`alarm:\s*([A-Z_]+)`)

// alarms are raised by one member and told by all.
func (c cluster) alarms() (all []guard.Objection) {
	var raised []string
	for _, m := range c.members {
		for _, said := range m.status.GetErrors() {
			if found := alarm.FindStringSubmatch(said); found != nil && !slices.Contains(raised, found[1]) {
				raised = append(raised, found[1])
			}
		}
	}
	slices.Sort(raised)
	for _, name := range raised {
		if name == "NOSPACE" {
			// The Of text is a released identifier. Do not change it.
			all = append(all, objection("alarm NOSPACE", "the alarm NOSPACE is raised: etcd's data have met their quota and nothing can be written; compact and defragment them, then "+
				"disarm it (etcdctl alarm disarm); if this change raises --quota-backend-bytes, override this")...)
		} else {
			all = append(all, objection("", "the alarm %s is raised: the members' data may differ; find out whose are wrong before anything is changed (etcdctl alarm list)", name)...)
		}
	}
	return all
}

// versions keeps all members within one minor release, as etcd's upgrades have it (https://etcd.io/docs/v3.6/upgrades/upgrading-etcd/).
func (c cluster) versions(next *version.Version) []guard.Objection {
	low, high := next, next
	lowest, highest := "the new version", "the new version"
	for _, m := range c.members {
		v, err := version.ParseGeneric(m.status.GetVersion())
		if err != nil {
			continue
		}
		if low == nil || v.LessThan(low) {
			low, lowest = v, "member "+m.name
		}
		if high == nil || high.LessThan(v) {
			high, highest = v, "member "+m.name
		}
	}
	if low == nil || low.Major() == high.Major() && high.Minor()-low.Minor() <= 1 {
		return nil
	}
	return objection("", "%s is etcd %s and %s is %s, which is more than one minor release apart; bring all members to one in between first", lowest, low, highest, high)
}

func (c cluster) quorum() []guard.Objection {
	left, voters, needed := c.votes(func(m member) bool { return m.id != c.own && m.status.GetLeader() != 0 })
	switch {
	case voters <= 1 || left >= needed:
		return nil
	case voters == 2:
		// The Of text is a released identifier. Do not change it.
		return objection("2 members", "of two members both are a quorum, so etcd is away while one of them is; add a third, or override this and bear it")
	}
	return objection("", "without this one %d of %d members are left, and %d are a quorum", left, voters, needed)
}

// votes returns how many voters match, how many there are, and how many a quorum needs. Learners do not vote.
func (c cluster) votes(is func(member) bool) (so, all, needed int) {
	for _, m := range c.members {
		if m.learner {
			continue
		}
		all++
		if is(m) {
			so++
		}
	}
	return so, all, all/2 + 1
}
