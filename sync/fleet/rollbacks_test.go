package fleet

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

var pair = nodeselect.Group{Name: "pair", MaxUnavailable: number(2)}

// backsOff is where a node stands that has rolled its commit back, which is not known to be to blame.
func (s self) backsOff() self {
	s = s.failed()
	s.Blocked.Reason, s.Blocked.Time, s.Blocked.Until = "the kubelet does not answer", s.Blocked.Time.Add(-11*time.Minute), s.Blocked.Time.Add(-time.Minute)
	return s
}

// again is where it stands once it may try it again.
func (s self) again() self {
	s.Waits = lifecycle.CheckSlot
	return s
}

// Others pull images still, or poll once a week.
func TestABadCommitIsRefusedLongAfterItsFixRuns(t *testing.T) {
	replaced := in(cp, c3).ran()
	replaced.Blocked = &rule.Block{Commit: c2, Reason: "etcd does not start", Time: time.Now(), Replaced: true}
	for name, fixed := range map[string]self{"as the node says": replaced, "as it remembers": in(cp, c3).ran()} {
		t.Run(name, func(t *testing.T) {
			c, dir := newCluster(t, "a", "b"), t.TempDir()
			b, a := c.agent("b", dir), c.agent("a", t.TempDir())
			goes(t, b.Acquire(t.Context(), in(cp, c1)))
			b.Settle(t.Context(), in(cp, c1).failed(), true)
			b.Settle(t.Context(), in(cp, c2).failed(), true) // it makes the same of the node
			goes(t, b.Acquire(t.Context(), in(cp, c3)))
			b.Settle(t.Context(), fixed, true)
			c.agent("b", dir).Settle(t.Context(), fixed, true)
			for _, bad := range []string{c1, c2} {
				refuses(t, a.Acquire(t.Context(), in(cp, bad)))
				refuses(t, a.Acquire(t.Context(), in(cp, bad)))
			}
			if c.says("b", "labels", LabelBlocked) != "" || c.says("b", "annotations", AnnotationBlocked) != "" {
				t.Error("the node still publishes a block, although it runs the fix")
			}
			newer := "4" + c3[1:]
			goes(t, a.Acquire(t.Context(), in(cp, newer))) // node b has not looked at it
		})
	}
}

func TestACommitThatRunsAfterAllIsRefusedToNobody(t *testing.T) {
	c := newCluster(t, "a", "b")
	b := c.agent("b", t.TempDir())
	goes(t, b.Acquire(t.Context(), in(cp, c1)))
	b.Settle(t.Context(), in(cp, c1).failed(), true)
	goes(t, b.Acquire(t.Context(), in(cp, c1))) // as an operator wants
	b.Settle(t.Context(), in(cp, c1).ran(), true)
	b.Settle(t.Context(), in(cp, c2).ran(), true)
	goes(t, c.agent("a", t.TempDir()).Acquire(t.Context(), in(cp, c1)))
}

func TestWhatWasRolledBackIsNotRememberedForEver(t *testing.T) {
	c := newCluster(t, "a")
	a := c.agent("a", t.TempDir())
	for i := range maxRollbacks + 3 {
		bad := in(cp, string(rune('a'+i))+c1[1:]).failed()
		a.Settle(t.Context(), bad, true)
	}
	if n := len(a.record.RolledBack); n != maxRollbacks {
		t.Errorf("it remembers %d", n)
	}
	if a.updateRollbacks(c2, nil, time.Now().Add(maxRollbackAge+time.Minute)); len(a.record.RolledBack) > 0 {
		t.Errorf("%+v", a.record.RolledBack)
	}
}

// A change that rolls back takes minutes. Another one may begin at once where two may.
func TestOthersHearOfABadCommitWhileItIsRolledBack(t *testing.T) {
	c := newCluster(t, "a", "b", "x")
	a := c.agent("a", t.TempDir())
	goes(t, a.Acquire(t.Context(), in(pair, c1)))
	goes(t, c.agent("b", t.TempDir()).Acquire(t.Context(), in(pair, c1)))
	c.patch(leasesPath+"/pair-1", `{"spec": {"holderIdentity": null}}`)
	back := self{Running: old, Blocked: &rule.Block{Commit: c1, Reason: "etcd does not start", Time: time.Now()}} // nothing else is known in the middle of a change
	if settled := a.Settle(t.Context(), back, false); settled != (outcome{}) || c.holder("pair-0") != "a" {
		t.Fatalf("%+v, and the slot is held by %s", settled, c.holder("pair-0"))
	}
	refuses(t, c.agent("x", t.TempDir()).Acquire(t.Context(), in(pair, c1)))
	c.remove(nodesPath + "/a") // and its slot says so, too
	refuses(t, c.agent("x", t.TempDir()).Acquire(t.Context(), in(pair, c1)))
}

// Others are told of a way back while that goes on, and it may end meanwhile.
func TestWhoTellsOthersWaitsForWhoDoesSoAlready(t *testing.T) {
	c := newCluster(t, "a")
	a := c.agent("a", t.TempDir())
	asked, answer, told := make(chan struct{}), make(chan struct{}), make(chan outcome)
	c.fails(func(http.ResponseWriter, *http.Request, func()) bool {
		asked <- struct{}{}
		<-answer
		return false
	})
	go func() { told <- a.Settle(t.Context(), in(cp, c1).failed(), false) }()
	<-asked
	soon, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if settled := a.Settle(soon, in(cp, c1).failed(), true); settled.Again == 0 {
		t.Error("who could not tell others does not try again")
	}
	if err := a.Acquire(soon, in(cp, c1)); err == nil {
		t.Error("who could not ask holds a rollout slot")
	}
	go func() {
		for range asked {
		}
	}()
	close(answer)
	<-told
	c.fails(nil)
	close(asked)
	if settled := a.Settle(t.Context(), in(cp, c1).failed(), true); settled != (outcome{}) {
		t.Errorf("%+v", settled)
	}
}

// Neither is to wait for the other, nor for a person; and no third node is to find out what ailed them.
func TestNodesThatBackOffFromACommitTryItAgainOneAfterTheOther(t *testing.T) {
	c := newCluster(t, "a", "b", "x")
	a, b, x := c.agent("a", t.TempDir()), c.agent("b", t.TempDir()), c.agent("x", t.TempDir())
	goes(t, a.Acquire(t.Context(), in(pair, c1)))
	goes(t, b.Acquire(t.Context(), in(pair, c1)))
	offA, offB := in(pair, c1).backsOff(), in(pair, c1).backsOff()
	a.Settle(t.Context(), offA, true)
	b.Settle(t.Context(), offB, true)
	const why = "is not known to be the cause; that node retries it automatically after"
	waits(t, x.Acquire(t.Context(), in(pair, c1)), why)

	goes(t, b.Acquire(t.Context(), offB.again())) // though a comes before it, and x
	waits(t, a.Acquire(t.Context(), offA.again()), `node b in group "pair" also rolled it back and has been retrying it since`)
	waits(t, x.Acquire(t.Context(), in(pair, c1)), why)
	b.Settle(t.Context(), in(pair, c1).ran(), true)
	goes(t, x.Acquire(t.Context(), in(pair, c1)))
	goes(t, a.Acquire(t.Context(), offA.again()))
	x.Settle(t.Context(), in(pair, c1).ran(), true)

	offA.Blocked.Time = offA.Blocked.Time.Add(time.Minute) // once more: that is a's own affair by now
	a.Settle(t.Context(), offA, true)
	c.put(nodesPath+"/y", c.objects[nodesPath+"/x"])
	c.patch(nodesPath+"/y", `{"metadata": {"name": "y", "labels": null}}`)
	y := c.agent("y", t.TempDir())
	goes(t, y.Acquire(t.Context(), in(pair, c1)))
	offY := in(pair, c1).backsOff() // but who is new to it shows that it may be to blame after all
	offY.Blocked.Time = time.Now().Add(time.Minute)
	y.Settle(t.Context(), offY, true)
	c.put(nodesPath+"/z", map[string]any{"metadata": map[string]any{"name": "z"}, "status": map[string]any{"conditions": []any{map[string]any{"type": "Ready", "status": "True"}}}})
	waits(t, c.agent("z", t.TempDir()).Acquire(t.Context(), in(pair, c1)), "rolled back on node y")
}

// It was away while the others of its group ran the commit, and has never had it.
func TestACanaryThatComesBackAndWhoTriesACommitAgainDoNotWaitForEachOther(t *testing.T) {
	canary := nodeselect.Group{Name: "canary"}
	c := newCluster(t, "a", "x", "y")
	a, x := c.agent("a", t.TempDir()), c.agent("x", t.TempDir())
	c.agent("y", t.TempDir()).Settle(t.Context(), in(canary, c1).ran(), true)
	goes(t, a.Acquire(t.Context(), in(cp, c1, canary)))
	off := in(cp, c1, canary).backsOff()
	a.Settle(t.Context(), off, true)
	waits(t, x.Acquire(t.Context(), in(canary, c1)), "rolled back on node a")
	goes(t, a.Acquire(t.Context(), off.again()))
	a.Settle(t.Context(), in(cp, c1, canary).ran(), true)
	goes(t, x.Acquire(t.Context(), in(canary, c1)))
}

// Two that read at the same moment that nobody holds a slot see each other once each holds one.
func TestOfTwoThatTryACommitAgainAtTheSameMomentNoMoreThanOneGoes(t *testing.T) {
	c := newCluster(t, "a", "b")
	a := c.agent("a", t.TempDir())
	off := in(pair, c1).backsOff().again()
	reads := 0
	c.fails(func(_ http.ResponseWriter, r *http.Request, _ func()) bool {
		if r.Method == http.MethodPost {
			if reads++; reads == 1 {
				c.put(leasesPath+"/pair-1", map[string]any{"metadata": map[string]any{"name": "pair-1", "labels": map[string]any{LabelGroup: "pair"}, "annotations": map[string]any{AnnotationSlotRetry: "yes", AnnotationSlotCommit: c1}},
					"spec": map[string]any{"holderIdentity": "b"}})
			}
		}
		return false
	})
	waits(t, a.Acquire(t.Context(), off), "node b in group")
	if a.Settle(t.Context(), off, true); c.holder("pair-0") != "-" {
		t.Errorf("%s has the slot still", c.holder("pair-0"))
	}
}
