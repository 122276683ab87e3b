package rule

import (
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestDecide_LetsTheRevertOfALostMemberGoFirst(t *testing.T) {
	for name, test := range map[string]struct {
		isRevert                  bool
		desired, waitingFor, want string
	}{
		"the canary waits for etcd":          {true, "new", lifecycle.CheckEtcd, ""},
		"the commit is no such revert":       {false, "new", lifecycle.CheckEtcd, lifecycle.EtcdFixAdvice},
		"the canary is held":                 {true, "new", lifecycle.CheckHold, "earlier group"},
		"the canary has not seen the commit": {true, "old", lifecycle.CheckEtcd, "has not evaluated"},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := []Node{
				{Name: "a", Group: "canary", Ready: true, Commit: "old", DesiredCommit: test.desired, WaitingFor: test.waitingFor},
				{Name: "b", Group: "rest", Ready: true, Commit: "old", DesiredCommit: "new", WaitingFor: lifecycle.CheckEtcd, EtcdRank: 1},
				{Name: "c", Group: "rest", Ready: true, Commit: "old", DesiredCommit: "new"},
			}
			place := nodeselect.Place{Group: nodeselect.Group{Name: "rest"}, Before: []nodeselect.Group{{Name: "canary"}}}
			request := Request{Node: "c", Commit: "new", Place: place, ChangesEtcd: true, RevertsLostMember: test.isRevert}
			wantDecision(t, Decide(request, NewCompleteFleet(Fleet{Groups: IndexByGroup(nodes, nil), Lagging: nodes[:1]})).Err, test.want)
		})
	}
}
