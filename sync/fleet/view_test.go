package fleet

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// It may have died of this commit.
func TestAGroupIsNotDoneWhileANodeThatIsAwayHasItsSlot(t *testing.T) {
	canary := nodeselect.Group{Name: "canary"}
	c := newCluster(t, "a", "x", "y")
	a, x, y := c.agent("a", t.TempDir()), c.agent("x", t.TempDir()), c.agent("y", t.TempDir())
	y.Settle(t.Context(), in(canary, c1).ran(), true)
	goes(t, x.Acquire(t.Context(), in(canary, c1)))
	c.patch(nodesPath+"/x", `{"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}`)
	waits(t, a.Acquire(t.Context(), in(cp, c1, canary)), `earlier group "canary": node x has held a rollout slot since`)
	c.remove(nodesPath + "/x")
	goes(t, later(a).Acquire(t.Context(), in(cp, c1, canary)))
}

func TestAGroupBeginsAfterTheOneBefore(t *testing.T) {
	canary := nodeselect.Group{Name: "canary", Soak: metav1.Duration{Duration: time.Hour}}
	after := in(cp, c1, canary)
	c := newCluster(t, "a", "x")
	a, x := c.agent("a", t.TempDir()), c.agent("x", t.TempDir())
	x.Settle(t.Context(), in(canary, c1), true)
	waits(t, a.Acquire(t.Context(), after), `earlier group "canary": node x is not running it yet (it is changing or waiting for a rollout slot)`)
	goes(t, x.Acquire(t.Context(), in(canary, c1)))
	c.patch(nodesPath+"/x", `{"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}`)
	waits(t, a.Acquire(t.Context(), after), `earlier group "canary": none of its nodes is ready and running the commit`)
	c.patch(nodesPath+"/x", `{"status": {"conditions": [{"type": "Ready", "status": "True"}]}}`)
	x.Settle(t.Context(), in(canary, c1).ran(), true)
	waits(t, a.Acquire(t.Context(), after), `group "canary" to soak: its most recently updated node, x`)
	c.requests()
	err := a.Acquire(t.Context(), after)
	waits(t, err, "to soak")
	if got := c.requests(); slices.Contains(got, "GET "+leasesPath) || len(got) > 3 {
		t.Errorf("while a group soaks it asks %v", got)
	}
	began := func(ago time.Duration) { a.view.Groups["canary"].Members[0].RunningSince = time.Now().Add(-ago) } // as far as it knows
	began(59 * time.Minute)
	var wait *rule.RetryAfterError
	if err := a.Acquire(t.Context(), after); !errors.As(err, &wait) || wait.After > 80*time.Second {
		t.Errorf("a minute is left of it, and it waits for %s", wait.After)
	}
	c.patch(nodesPath+"/x", fmt.Sprintf(`{"metadata": {"annotations": {%q: %q}}}`, AnnotationRunningSince, time.Now().Add(-2*time.Hour).Format(time.RFC3339)))
	waits(t, a.Acquire(t.Context(), after), "to soak")
	began(time.Hour)
	goes(t, a.Acquire(t.Context(), after))
}

func TestCluster_EndsASoakAsItsMessageAdvises(t *testing.T) {
	soaking := nodeselect.Group{Name: "canary", Soak: metav1.Duration{Duration: time.Hour}}
	ended := nodeselect.Group{Name: "canary"}
	for _, tt := range []struct{ name, commit string }{
		{name: "the nodes go to the new commit", commit: c2},
		{name: "a barrier keeps the nodes at the soaking commit", commit: c1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newCluster(t, "a", "x")
			a, x := c.agent("a", t.TempDir()), c.agent("x", t.TempDir())
			x.Settle(t.Context(), in(soaking, c1).ran(), true)
			waits(t, a.Acquire(t.Context(), in(cp, c1, soaking)), "push `soak: 0s` for that group")
			x.Settle(t.Context(), in(ended, tt.commit).ran(), true)
			goes(t, a.Acquire(t.Context(), in(cp, tt.commit, ended)))
		})
	}
}

// The slots of the group that comes first are read once more just before one of the own group is taken.
func TestWhoHadToWaitInItsOwnGroupIsNotOvertaken(t *testing.T) {
	canary := nodeselect.Group{Name: "canary"}
	after := in(cp, c1, canary)
	c := newCluster(t, "a", "b", "x")
	a, b, x := c.agent("a", t.TempDir()), c.agent("b", t.TempDir()), c.agent("x", t.TempDir())
	goes(t, x.Acquire(t.Context(), in(canary, c1)))
	x.Settle(t.Context(), in(canary, c1).ran(), true)
	a.Settle(t.Context(), after, true)
	waits(t, b.Acquire(t.Context(), after), "queued behind node a")
	goes(t, a.Acquire(t.Context(), after))
	a.Settle(t.Context(), after.ran(), true)
	goes(t, b.Acquire(t.Context(), after))
	b.Settle(t.Context(), after.ran(), true)
	waits(t, b.Acquire(t.Context(), in(cp, c2, canary)), "node x is not running it yet")
	goes(t, x.Acquire(t.Context(), in(canary, c2)))
	c.patch(nodesPath+"/x", fmt.Sprintf(`{"metadata": {"labels": {%q: %q}}}`, LabelCommit, c2))
	waits(t, b.Acquire(t.Context(), in(cp, c2, canary)), "node x has held a rollout slot")
	if c.holder("cp-0") != "-" {
		t.Errorf("%s has it", c.holder("cp-0"))
	}
}

// Of a large group a part is read first, and it may be that part that is not ready.
func TestAGroupOfManyThatAreNotReadyIsReadToItsEnd(t *testing.T) {
	var nodes []string
	for i := range laggingSampleSize + 2 {
		nodes = append(nodes, fmt.Sprintf("n-%02d", i))
	}
	c := newCluster(t, append(nodes, "a", "x")...)
	c.patch(nodesPath+"/x", fmt.Sprintf(`{"metadata": {"labels": {"perch/group": "near", "perch/commit": %q}}}`, c1))
	for _, name := range nodes[:laggingSampleSize+1] {
		c.patch(nodesPath+"/"+name, `{"metadata": {"labels": {"perch/group": "far"}}, "status": {"conditions": [{"type": "Ready", "status": "False"}]}}`)
	}
	c.patch(nodesPath+"/"+nodes[laggingSampleSize+1], `{"metadata": {"labels": {"perch/group": "far"}}}`)
	waits(t, c.agent("a", t.TempDir()).Acquire(t.Context(), in(cp, c1, nodeselect.Group{Name: "far"}, nodeselect.Group{Name: "near"})), fmt.Sprintf("node n-%02d is not running it yet", laggingSampleSize+1))
}

// Nodes that a commit does not change run it at once, without a slot. That says nothing of the groups before theirs.
func TestAGroupThatACommitDoesNotChangeOpensNothing(t *testing.T) {
	soaks, short := nodeselect.Group{Name: "canary", Soak: metav1.Duration{Duration: time.Hour}}, nodeselect.Group{Name: "canary"}
	edge := nodeselect.Group{Name: "edge"}
	away := `{"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}`
	for name, story := range map[string]struct {
		canary nodeselect.Group
		tell   func(c *cluster, canary agent)
		waits  string
	}{
		"while the canary soaks": {soaks, func(_ *cluster, canary agent) {
			canary.Settle(t.Context(), in(soaks, c1).ran(), true)
		}, `group "canary" to soak: its most recently updated node, x`},
		"when the canary died of the commit": {short, func(c *cluster, _ agent) {
			c.patch(nodesPath+"/x", away)
		}, `earlier group "canary": none of its nodes is ready and running the commit`},
		"when the canary died later": {short, func(c *cluster, canary agent) {
			canary.Settle(t.Context(), in(short, c1).ran(), true)
			c.patch(nodesPath+"/x", away)
		}, `earlier group "canary": none of its nodes is ready and running the commit`},
		"while the canary holds its slot": {short, func(c *cluster, _ agent) {
			c.patch(nodesPath+"/x", fmt.Sprintf(`{"metadata": {"labels": {%q: %q}}}`, LabelCommit, c1))
		}, `earlier group "canary": node x has held a rollout slot since`},
		"when the canary was registered anew": {short, func(c *cluster, canary agent) {
			canary.Settle(t.Context(), in(short, c1).ran(), true)
			c.patch(nodesPath+"/x", `{"metadata": {"labels": null}}`)
		}, `earlier group "canary": no Node belongs to it`},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, "a", "e", "x")
			x := c.agent("x", t.TempDir())
			goes(t, x.Acquire(t.Context(), in(story.canary, c1)))
			story.tell(c, x)
			c.agent("e", t.TempDir()).Settle(t.Context(), in(edge, c1, story.canary).ran(), true)
			a := c.agent("a", t.TempDir())
			waits(t, a.Acquire(t.Context(), in(cp, c1, story.canary, edge)), story.waits)
			if c.holder("cp-0") != "" {
				t.Errorf("%s has the slot", c.holder("cp-0"))
			}
			c.patch(nodesPath+"/x", `{"status": {"conditions": [{"type": "Ready", "status": "True"}]}}`)
			x.published, a.view = nil, view{}
			x.Settle(t.Context(), in(story.canary, c1).ran(), true)
			c.patch(nodesPath+"/x", fmt.Sprintf(`{"metadata": {"annotations": {%q: %q}}}`, AnnotationRunningSince, time.Now().Add(-2*time.Hour).Format(time.RFC3339)))
			goes(t, a.Acquire(t.Context(), in(cp, c1, story.canary, edge)))
		})
	}
}

// All nodes of ten groups are read by who is next alone: a thousand that wait would read a thousand each.
func TestOfFarGroupsOnlyThoseAreReadThatMayNotBeDone(t *testing.T) {
	want := rule.Request{Commit: c1, Place: nodeselect.Place{Group: cp, Before: []nodeselect.Group{{Name: "far"}, {Name: "soaks"}, {Name: "away"}, {Name: "last"}}}}
	v := view{lastDecision: rule.Decision{Group: "soaks"}, Fleet: rule.Fleet{Lagging: []rule.Node{{Name: "i", Group: "away"}}}}
	if got := v.nearestGroups(want); !slices.Equal(got, []string{"soaks", "away", "last"}) {
		t.Errorf("%v", got)
	}
}

// A thousand nodes may wait for hours.
func TestWhoWaitsAsksForLittle(t *testing.T) {
	canary := nodeselect.Group{Name: "canary"}
	after := in(cp, c1, canary)
	c := newCluster(t, "a", "b", "x")
	a, b, x := c.agent("a", t.TempDir()), c.agent("b", t.TempDir()), c.agent("x", t.TempDir())
	x.Settle(t.Context(), in(canary, c1), true)
	b.Settle(t.Context(), after, true)
	asks := func(most int, words string) {
		t.Helper()
		waits(t, a.Acquire(t.Context(), after), words)
		c.requests()
		waits(t, a.Acquire(t.Context(), after), words)
		if got := c.requests(); len(got) > most {
			t.Errorf("who is told %q asks %v", words, got)
		}
	}
	asks(3, "node x is not running it yet")
	x.Settle(t.Context(), in(canary, c1).ran(), true)
	c.patch(leasesPath+"/cp-0", `{"metadata": {"labels": {"perch/group": "cp"}}, "spec": {"holderIdentity": "b"}}`)
	asks(1, "node b has held a rollout slot")
	c.patch(leasesPath+"/cp-0", `{"spec": {"holderIdentity": null}}`)
	goes(t, a.Acquire(t.Context(), after))
}
