package rule

import (
	"errors"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// returnCase is a node that requests a return, a minute after both nodes of the canary group have confirmed its commit.
type returnCase struct {
	Request
	Fleet
	first, second, self *Node
	canary              *nodeselect.Group
}

func newReturnCase() (*returnCase, []Node) {
	now := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	since := now.Add(-time.Minute)
	nodes := []Node{
		{Name: "c-1", Group: "canary", Ready: true, Commit: "revert", DesiredCommit: "revert", RunningSince: since},
		{Name: "c-2", Group: "canary", Ready: true, Commit: "revert", DesiredCommit: "revert", RunningSince: since},
		{Name: "self", Group: "rest", Ready: true, Commit: "bad", DesiredCommit: "revert", WaitingFor: lifecycle.CheckSlot},
	}
	before := []nodeselect.Group{{Name: "canary", Soak: metav1.Duration{Duration: time.Hour}}}
	place := nodeselect.Place{Group: nodeselect.Group{Name: "rest"}, Before: before}
	return &returnCase{
		Request: Request{Node: "self", Commit: "revert", Place: place, IsReturn: true},
		Fleet:   Fleet{Now: now},
		first:   &nodes[0], second: &nodes[1], self: &nodes[2], canary: &before[0],
	}, nodes
}

func TestDecide_LetsAReturnSkipOnlyTheSoakTime(t *testing.T) {
	fail := func(node *Node) { node.Regression = &Regression{Block: Block{Commit: "revert"}, Origin: "bad"} }
	tolerateOne := func(c *returnCase) { c.canary.MaxUnavailable = new(intstr.FromInt(2)) }
	for name, test := range map[string]struct {
		change func(c *returnCase)
		want   string
	}{
		"a return":          {func(*returnCase) {}, ""},
		"any other commit":  {func(c *returnCase) { c.IsReturn = false }, "to soak: its most recently updated node"},
		"a node is lagging": {func(c *returnCase) { c.second.Commit = "bad" }, "node c-2 is not running it yet"},

		"no node is ready": {func(c *returnCase) { c.first.Ready, c.second.Ready = false, false }, "none of its nodes is ready"},
		"a node has become unready with the commit": {
			func(c *returnCase) { c.second.Ready = false }, "but not while node c-2 is not ready"},
		"a node was down before the commit": {
			func(c *returnCase) { c.second.Ready, c.second.Commit = false, "bad" }, ""},

		"a node has a regression": {func(c *returnCase) { fail(c.second) }, "held back by node c-2"},
		"maxUnavailable would excuse the regression": {
			func(c *returnCase) { fail(c.second); tolerateOne(c) }, "but not while node c-2 has a failing Pod"},
		"the node's own regression would excuse it": {
			func(c *returnCase) { fail(c.second); c.HasRegression = true }, "but not while node c-2 has a failing Pod"},
		"only the returning node has a regression": {func(c *returnCase) { fail(c.self); c.HasRegression = true }, ""},
		"an operator has lifted the regression": {func(c *returnCase) {
			fail(c.second)
			c.Control.Retry = &Retry{Commit: "revert", OperatorAction: OperatorAction{Time: c.Now}}
		}, ""},
		"the soak has ended despite an excused regression": {func(c *returnCase) {
			fail(c.second)
			tolerateOne(c)
			c.Now = c.Now.Add(time.Hour)
		}, ""},

		"the fleet is paused":   {func(c *returnCase) { c.Control.Paused = &OperatorAction{} }, "the rollout was paused"},
		"the fleet file pauses": {func(c *returnCase) { c.Place.Group.Pause = true }, "`pause: true`"},
		"the earlier group holds a slot": {
			func(c *returnCase) { c.Slots = []Slot{{Group: "canary", Holder: "c-2"}} }, "node c-2 has held a rollout slot"},
		"its own group has no free slot": {
			func(c *returnCase) { c.Slots = []Slot{{Group: "rest", Holder: "other"}} }, "node other has held a rollout slot"},
		"another node has blocked the commit": {func(c *returnCase) {
			c.Blocked = []Node{{Name: "other", Ready: true, Blocked: &Block{Commit: "revert", Reason: "it crashes"}}}
		}, "it crashes"},
	} {
		t.Run(name, func(t *testing.T) {
			c, nodes := newReturnCase()
			test.change(c)
			c.Groups = IndexByGroup(nodes, c.Slots)
			wantDecision(t, Decide(c.Request, NewCompleteFleet(c.Fleet)).Err, test.want)
		})
	}
}

func TestDecide_RechecksTheTroubleThatDelaysAReturn(t *testing.T) {
	c, nodes := newReturnCase()
	c.second.Ready = false
	c.Groups = IndexByGroup(nodes, nil)
	wait, ok := errors.AsType[*RetryAfterError](Decide(c.Request, NewCompleteFleet(c.Fleet)).Err)
	if !ok || wait.IsSoaking || wait.After > groupRetryInterval {
		t.Errorf("got %+v, want a short wait after which the group is read again", wait)
	}
}
