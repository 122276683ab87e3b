package fleet

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/status"
)

func number(n int32) *intstr.IntOrString { return new(intstr.FromInt32(n)) }

func refuses(t *testing.T, err error) {
	t.Helper()
	var refused *rule.RefusedError
	if !errors.As(err, &refused) {
		t.Fatalf("it is not refused: %v", err)
	}
}

// failed is where a node stands on which its commit did not run.
func (s self) failed() self {
	s.Blocked, s.Waits = &rule.Block{Commit: s.Wanted, Digest: "d", Reason: "etcd does not start", Time: time.Now().Truncate(time.Second)}, lifecycle.WaitingForFix
	return s
}

// A machine that a commit has broken is deleted and replaced. The commit is to break no other one for that.
func TestABlockOutlivesItsNode(t *testing.T) {
	canary := nodeselect.Group{Name: "canary"}
	for name, well := range map[string]bool{"that was healthy again": true, "that was degraded, and kept its slot": false} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, "a", "b", "x")
			a, b, x := c.agent("a", t.TempDir()), c.agent("b", t.TempDir()), c.agent("x", t.TempDir())
			goes(t, a.Acquire(t.Context(), in(cp, c1)))
			a.Settle(t.Context(), in(cp, c1).failed(), well)
			c.remove(nodesPath + "/a")
			refuses(t, x.Acquire(t.Context(), in(nodeselect.Group{Name: "later"}, c1, cp))) // a group without nodes is not done with it
			refuses(t, b.Acquire(t.Context(), in(cp, c1)))
			c.put(nodesPath+"/a", map[string]any{"metadata": map[string]any{"name": "a"}}) // by its kubelet; its agent has not said anything yet
			refuses(t, b.Acquire(t.Context(), in(cp, c1)))
			c.agent("a", t.TempDir()).Settle(t.Context(), in(cp, ""), true) // on a machine that was installed anew under the same name
			refuses(t, b.Acquire(t.Context(), in(cp, c1)))
			c.remove(nodesPath + "/a")
			seen, err := Inspect(t.Context(), b.config)
			if err != nil || len(seen.Departed) != 1 || seen.Departed[0].Name != "a" || seen.Departed[0].Blocked.Commit != c1 {
				t.Errorf("an operator does not see it: %+v, %v", seen.Departed, err)
			}
			goes(t, b.Acquire(t.Context(), in(cp, c2))) // a newer one
			b.Settle(t.Context(), in(cp, c2).failed(), true)
			goes(t, b.Acquire(t.Context(), in(cp, c3)))
			b.Settle(t.Context(), in(cp, c3).ran(), true)
			c.remove(nodesPath + "/b")
			for _, bad := range []string{c1, c2} { // what runs by now mends neither where it is wanted still
				refuses(t, c.agent("x", t.TempDir()).Acquire(t.Context(), in(cp, bad)))
			}
		})
	}
	t.Run("of a later group, which had repaired itself with the commit", func(t *testing.T) {
		c := newCluster(t, "a", "b", "x")
		a, b, x := c.agent("a", t.TempDir()), c.agent("b", t.TempDir()), c.agent("x", t.TempDir())
		goes(t, a.Acquire(t.Context(), in(cp, c1)))
		a.Settle(t.Context(), in(cp, c2).failed(), true)
		c.remove(nodesPath + "/a")
		refuses(t, b.Acquire(t.Context(), in(canary, c2)))
		refuses(t, x.CheckFix(t.Context(), in(nodeselect.Group{Name: "later"}, c2, canary, cp).node(false)))
		goes(t, b.Acquire(t.Context(), in(canary, c3)))
	})
	t.Run("that was degraded when its agent started anew, after a try to say so that failed", func(t *testing.T) {
		c, dir := newCluster(t, "a", "b", "gone"), t.TempDir()
		goes(t, c.agent("gone", t.TempDir()).Acquire(t.Context(), in(cp, c1)))
		c.remove(nodesPath + "/gone")
		goes(t, c.agent("a", dir).Acquire(t.Context(), in(cp, c1))) // taken over, which a label says that nothing else may have
		a := c.agent("a", dir)
		c.fails(func(w http.ResponseWriter, r *http.Request, _ func()) bool {
			if r.Method == http.MethodPut {
				respond(500, "no etcd")(w, r)
			}
			return r.Method == http.MethodPut
		})
		degraded := in(cp, c2).failed() // by a cure that did not help either
		if a.Settle(t.Context(), degraded, false).Again == 0 {
			t.Error("it does not try again")
		}
		c.fails(nil)
		later(a).Settle(t.Context(), degraded, false)
		if _, labelled := texts(c.objects[leasesPath+"/cp-0"], "labels")[LabelTakeover]; labelled || c.holder("cp-0") != "a" {
			t.Errorf("%v", c.objects[leasesPath+"/cp-0"])
		}
		c.remove(nodesPath + "/a")
		refuses(t, c.agent("b", t.TempDir()).Acquire(t.Context(), in(cp, c2)))
	})
	t.Run("but not its own change of mind", func(t *testing.T) {
		c := newCluster(t, "a", "b")
		a, b := c.agent("a", t.TempDir()), c.agent("b", t.TempDir())
		goes(t, a.Acquire(t.Context(), in(canary, c1)))
		a.Settle(t.Context(), in(canary, c1).failed(), true)
		goes(t, a.Acquire(t.Context(), in(canary, c1))) // as an operator wants
		a.Settle(t.Context(), in(canary, c1).ran(), true)
		c.remove(nodesPath + "/a")
		goes(t, b.Acquire(t.Context(), in(canary, c1)))
	})
}

// A degraded node tries its commit again without asking for a slot, since it has one still. Its machine may be replaced long after that.
func TestACommitThatRunsAfterAllIsNotRefusedOnceItsNodeIsDeleted(t *testing.T) {
	canary := nodeselect.Group{Name: "canary"}
	c := newCluster(t, "a", "b", "x")
	a, x := c.agent("a", t.TempDir()), c.agent("x", t.TempDir())
	goes(t, a.Acquire(t.Context(), in(canary, c1)))
	a.Settle(t.Context(), in(canary, c1).failed(), false)
	a.Settle(t.Context(), in(canary, c1).ran(), true)
	x.Settle(t.Context(), in(canary, c1).ran(), true)
	c.remove(nodesPath + "/a")
	goes(t, c.agent("b", t.TempDir()).Acquire(t.Context(), in(cp, c1, canary)))
}

// The machine was to blame, and not the commit. Who was refused it hears that it runs there now.
func TestACommitThatRunsOnTheNewMachineIsRefusedNoLonger(t *testing.T) {
	c := newCluster(t, "a", "b")
	a, b := c.agent("a", t.TempDir()), c.agent("b", t.TempDir())
	goes(t, a.Acquire(t.Context(), in(cp, c1)))
	a.Settle(t.Context(), in(cp, c1).failed(), true)
	c.remove(nodesPath + "/a")
	refuses(t, b.Acquire(t.Context(), in(cp, c1)))
	c.patch(nodesPath+"/a", `{"status": {"conditions": [{"type": "Ready", "status": "True"}]}}`)
	c.agent("a", t.TempDir()).Settle(t.Context(), in(cp, c1).ran(), true)
	goes(t, b.Acquire(t.Context(), in(cp, c1)))
}

// Each node of a fleet is refused a bad commit, for as long as it takes to push another one.
func TestWhatARefusalCosts(t *testing.T) {
	c := newCluster(t, "a", "b")
	a, b := c.agent("a", t.TempDir()), c.agent("b", t.TempDir())
	goes(t, a.Acquire(t.Context(), in(cp, c1)))
	a.Settle(t.Context(), in(cp, c1).failed(), true)
	waiting := in(cp, c1)
	waiting.Waits = lifecycle.WaitingForFix
	for i := range 5 {
		c.requests()
		refuses(t, b.Acquire(t.Context(), in(cp, c1)))
		b.Settle(t.Context(), waiting, true)
		if got := c.requests(); i > 0 && len(got) > 2 {
			t.Errorf("to be refused once more it asks %v", got)
		}
	}
	reverted := in(cp, c2).failed()
	reverted.Blocked.Commit, reverted.Running = c1, c2
	a.Settle(t.Context(), reverted, true)
	a.retryCheckedAt = time.Time{}
	c.requests()
	if a.Settle(t.Context(), reverted, true); len(c.requests()) > 0 {
		t.Error("who has blocked what Git does not name any more asks whether it is to be tried again")
	}
}

// A Node that was registered anew has no labels until its agent has something to say.
func TestAGroupThatNobodySeemsToBelongToIsWaitedForAMinute(t *testing.T) {
	canary := nodeselect.Group{Name: "canary"}
	c := newCluster(t, "a", "x")
	a := c.agent("a", t.TempDir())
	waits(t, a.Acquire(t.Context(), in(cp, c1, canary)), `earlier group "canary": no Node belongs to it`)
	c.agent("x", t.TempDir()).Settle(t.Context(), in(canary, c1), true)
	waits(t, a.Acquire(t.Context(), in(cp, c1, canary)), "node x is not running it yet")
	c.remove(nodesPath + "/x")
	waits(t, a.Acquire(t.Context(), in(cp, c1, canary)), "no Node belongs to it")
	a.view.firstRequestAt = time.Now().Add(-rule.PriorityTimeout)
	c.fails(func(w http.ResponseWriter, r *http.Request, _ func()) bool { // the minute begins anew once they can say something
		respond(500, "no etcd")(w, r)
		return true
	})
	waits(t, a.Acquire(t.Context(), in(cp, c1, canary)), "no etcd")
	c.fails(nil)
	waits(t, later(a).Acquire(t.Context(), in(cp, c1, canary)), "no Node belongs to it")
	a.view.firstRequestAt = time.Now().Add(-rule.PriorityTimeout)
	goes(t, a.Acquire(t.Context(), in(cp, c1, canary)))
}

// A node without perch is taken out of its group by hand. Nobody waits until it has looked at a commit, since it never will; but what was bad there still is.
func TestWhoWasTakenOutOfItsGroupKeepsNobodyWaiting(t *testing.T) {
	c := newCluster(t, "a", "b")
	a, b := c.agent("a", t.TempDir()), c.agent("b", t.TempDir())
	goes(t, a.Acquire(t.Context(), in(cp, c1)))
	a.Settle(t.Context(), in(cp, c1).failed(), true)
	waits(t, b.Acquire(t.Context(), in(cp, c2)), "is waiting to be evaluated by node a")
	c.patch(nodesPath+"/a", `{"metadata": {"labels": {"perch/group": null}}}`)
	refuses(t, b.Acquire(t.Context(), in(cp, c1)))
	b.Settle(t.Context(), in(cp, c1), true)
	seen, err := Inspect(t.Context(), b.config)
	if err != nil || len(seen.Departed) != 1 || seen.Departed[0].Name != "a" || seen.Departed[0].Blocked.Commit != c1 {
		t.Errorf("an operator does not see why: %+v, %v", seen.Departed, err)
	}
	goes(t, later(b).Acquire(t.Context(), in(cp, c2)))
}

// An operator sees a commit being rolled back, and knows that it is not to blame.
func TestARetryHoldsWhenTheRollbackThatItWasAboutHasEnded(t *testing.T) {
	c := newCluster(t, "a", "b")
	a, b := c.agent("a", t.TempDir()), c.agent("b", t.TempDir())
	goes(t, a.Acquire(t.Context(), in(cp, c1)))
	began := time.Now().Add(-10 * time.Minute).UTC().Truncate(time.Second)
	a.Settle(t.Context(), self{Running: old, Blocked: &rule.Block{Commit: c1, Reason: "etcd does not start", Time: began}}, false)
	seen, err := Inspect(t.Context(), b.config)
	if err != nil {
		t.Fatal(err)
	}
	wanted := rule.Retry{Commit: c1, OperatorAction: rule.OperatorAction{By: "olga", Time: seen.Time}, Seen: map[string]time.Time{"a": seen.Members[0].Blocked.Time}}
	if err := Retry(t.Context(), b.config, wanted); err != nil {
		t.Fatal(err)
	}
	ended := func(began time.Time) {
		now := in(cp, c1).failed().node(true)
		now.Records[0].Started = began.Add(-time.Minute)
		now.Facts = factsOf(now.Records...)
		a.Cluster.SyncStatus(t.Context(), now)
	}
	ended(began)
	goes(t, b.Acquire(t.Context(), in(cp, c1)))
	b.Settle(t.Context(), in(cp, old).ran(), true)
	ended(began.Add(5 * time.Minute)) // it was tried again, and is bad after all
	refuses(t, b.Acquire(t.Context(), in(cp, c1)))
}

// A commit that changes only a text makes the same of a degraded node. It is no fix, but may be one for another degraded node.
func TestADegradedNodeHoldsUpANewerCommitWithTheSameRevision(t *testing.T) {
	c := newCluster(t, "a", "b")
	a, b := c.agent("a", t.TempDir()), c.agent("b", t.TempDir())
	goes(t, a.Acquire(t.Context(), in(pair, c1)))
	now := in(pair, c1).failed().node(false)
	now.Deferred = []status.Rejection{{Digest: now.Desired.Digest, Commit: c1, Reason: "etcd does not start", Time: time.Now(), Until: time.Now().Add(time.Hour)}}
	a.Cluster.SyncStatus(t.Context(), now)
	now.Desired.Commit = c2
	a.Cluster.SyncStatus(t.Context(), now)
	waits(t, b.Acquire(t.Context(), in(pair, c2)), "it was rolled back on node a")
	waits(t, b.CheckFix(t.Context(), in(pair, c2).node(false)), "is not known to be the cause") // which stops no repair
	refuses(t, b.Acquire(t.Context(), in(pair, c1)))
}
