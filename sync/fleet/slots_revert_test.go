package fleet

import (
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func TestCluster_LetsOnlyTheRevertOfALostMemberSkipAGroup(t *testing.T) {
	isOut := func() bool { return true }
	for name, test := range map[string]struct {
		running, previous     string
		isMemberOut           func() bool
		changesEtcd, wantSlot bool
	}{
		"the revert of a lost member":    {old, c1, isOut, true, true},
		"an untested commit":             {old, c2, isOut, true, false},
		"the node's first commit":        {"", c1, isOut, true, false},
		"the revert of another Pod":      {old, c1, isOut, false, false},
		"the revert of a working member": {old, c1, func() bool { return false }, true, false},
		"a member that is not observed":  {old, c1, nil, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			canary := nodeselect.Group{Name: "canary"}
			c := newCluster(t, "a", "x")
			waiting := in(canary, c1)
			waiting.Waits = lifecycle.CheckEtcd
			c.agent("x", t.TempDir()).Settle(t.Context(), waiting, true)

			a := c.agent("a", t.TempDir()).Cluster
			a.config.IsMemberOut = test.isMemberOut
			position := in(cp, c1, canary)
			position.Running = test.running
			node := position.node(true)
			node.Facts = factsOf(state.Record{Origin: state.Origin{Commit: old, Digest: "d-" + old}, From: "d-" + test.previous, Outcome: lifecycle.Confirmed})
			if err := a.Acquire(t.Context(), node, test.changesEtcd); (err == nil) != test.wantSlot {
				t.Errorf("Acquire() = %v, want a slot: %t", err, test.wantSlot)
			}
		})
	}
}
