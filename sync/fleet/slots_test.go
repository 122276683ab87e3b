package fleet

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// waits says why a node has to wait, or fails the test.
func waits(t *testing.T, err error, words ...string) {
	t.Helper()
	var wait *rule.RetryAfterError
	if !errors.As(err, &wait) || wait.After <= 0 {
		t.Fatalf("it does not wait: %v", err)
	}
	for _, word := range words {
		if !strings.Contains(wait.Reason, word) {
			t.Errorf("it does not say %q: %s", word, wait.Reason)
		}
	}
}

func goes(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("it does not go: %v", err)
	}
}

// later is an agent once it has held back for as long as it does after a failure.
func later(a agent) agent {
	a.connection.backoffUntil = time.Time{}
	return a
}

func TestASlotIsAcquiredAndReleasedWhenTheNodeIsHealthy(t *testing.T) {
	c := newCluster(t, "a", "b")
	a, b := c.agent("a", t.TempDir()), c.agent("b", t.TempDir())
	a.Settle(t.Context(), in(cp, c1), true)
	b.Settle(t.Context(), in(cp, c1), true)
	waits(t, b.Acquire(t.Context(), in(cp, c1)), "queued behind node a in group \"cp\"")
	goes(t, a.Acquire(t.Context(), in(cp, c1)))
	if c.holder("cp-0") != "a" || c.says("a", "annotations", AnnotationDesired) != c1 || c.says("a", "labels", LabelGroup) != "cp" || c.says("a", "labels", LabelCommit) != old {
		t.Errorf("%s: %v", c.holder("cp-0"), c.objects[nodesPath+"/a"])
	}
	waits(t, b.Acquire(t.Context(), in(cp, c1)), "node a has held a rollout slot since")
	a.Settle(t.Context(), in(cp, c1), false)
	if c.holder("cp-0") != "a" {
		t.Fatal("it is released before the node is healthy")
	}
	c.requests()
	a.Settle(t.Context(), in(cp, c1).ran(), true)
	if got := c.requests(); c.holder("cp-0") != "-" || c.says("a", "labels", LabelCommit) != c1 || got[0] != "PATCH "+nodesPath+"/a" {
		t.Errorf("%s, %v", c.holder("cp-0"), got)
	}
	goes(t, b.Acquire(t.Context(), in(cp, c1)))
	b.Settle(t.Context(), in(cp, c1).ran(), true)
	c.requests()
	for range 100 {
		a.Settle(t.Context(), in(cp, c1).ran(), true)
		b.Settle(t.Context(), in(cp, c1).ran(), true)
	}
	if got := c.requests(); len(got) > 0 {
		t.Errorf("while nothing changes it asks %v", got)
	}
}

func TestACommitThatDidNotRunGoesNoFurther(t *testing.T) {
	c := newCluster(t, "a", "b")
	a, b := c.agent("a", t.TempDir()), c.agent("b", t.TempDir())
	goes(t, a.Acquire(t.Context(), in(cp, c1)))
	block := &rule.Block{Commit: c1, Digest: "d1", Reason: "etcd does not start\n" + strings.Repeat("x", 5000), Time: time.Now()}
	taken := in(cp, c1)
	taken.Blocked, taken.Waits = block, "fix"
	c.fails(func(w http.ResponseWriter, r *http.Request, _ func()) bool {
		if r.Method == http.MethodPatch {
			respond(500, "no etcd")(w, r)
			return true
		}
		return false
	})
	if settled := a.Settle(t.Context(), taken, true); settled.Again == 0 || c.holder("cp-0") != "a" {
		t.Fatalf("what could not be told: %+v, and the slot is held by %s", settled, c.holder("cp-0"))
	}
	c.fails(nil)
	if settled := later(a).Settle(t.Context(), taken, true); settled != (outcome{}) || c.holder("cp-0") != "-" || len(c.says("a", "annotations", AnnotationBlocked)) > 2000 {
		t.Fatalf("%+v, and the slot is held by %s", settled, c.holder("cp-0"))
	}
	var refused *rule.RefusedError
	if err := b.Acquire(t.Context(), in(cp, c1)); !errors.As(err, &refused) || c.holder("cp-0") != "-" {
		t.Fatalf("it goes on to the next node: %v", err)
	}
	retry := func(at time.Time) {
		c.patch(leasesPath+"/fleet", fmt.Sprintf(`{"metadata": {"annotations": {"perch/retry": %q}}}`, fmt.Sprintf(`{"commit":%q,"by":"ann","time":%q}`, c1, at.Format(time.RFC3339))))
	}
	retry(block.Time.Add(-time.Minute))
	a.retryCheckedAt = time.Time{}
	if a.Settle(t.Context(), taken, true).Retry || b.Acquire(t.Context(), in(cp, c1)) == nil {
		t.Error("a retry counts that is older than the block")
	}
	retry(block.Time.Add(time.Minute))
	if a.Settle(t.Context(), taken, true).Retry {
		t.Error("it is asked for at each sync")
	}
	a.retryCheckedAt = time.Now().Add(-retryCheckInterval - time.Second)
	if !a.Settle(t.Context(), taken, true).Retry {
		t.Error("an operator is not heard")
	}
	goes(t, b.Acquire(t.Context(), in(cp, c1)))
}

// Between the look at what was blocked and the look at the slots another node may have blocked the commit and given its slot back.
func TestABlockCountsThatCameWhileTheSlotsWereRead(t *testing.T) {
	for what, patch := range map[string][2]string{
		"a block": {nodesPath + "/a", fmt.Sprintf(`{"metadata": {"labels": {"perch/condemned": %q}}}`, c1)},
		"a pause": {leasesPath + "/fleet", `{"metadata": {"annotations": {"perch/paused": "{}"}}}`},
	} {
		c := newCluster(t, "a", "b")
		b := c.agent("b", t.TempDir())
		c.fails(func(_ http.ResponseWriter, r *http.Request, _ func()) bool {
			if r.Method == http.MethodGet && r.URL.Path == leasesPath {
				var p map[string]any
				_ = jsonUnmarshal(patch[1], &p)
				object := c.objects[patch[0]]
				if object == nil {
					object = map[string]any{"metadata": map[string]any{"name": "fleet"}}
				}
				merge(object, p)
				c.put(patch[0], object)
			}
			return false
		})
		if err := b.Acquire(t.Context(), in(cp, c1)); err == nil || c.holder("cp-0") != "" || b.record.MayHoldSlot {
			t.Errorf("%s does not count: %v, %s", what, err, c.holder("cp-0"))
		}
	}
}

func TestASlotThatSomebodyElseTakesMeanwhileIsHis(t *testing.T) {
	for name, before := range map[string]string{"that is free": `{"metadata": {"labels": {"perch/group": "cp"}}, "spec": {}}`, "that is new": ""} {
		c := newCluster(t, "a", "b")
		a := c.agent("a", t.TempDir())
		if before != "" {
			c.patch(leasesPath+"/cp-0", before)
		}
		read := false
		c.fails(func(_ http.ResponseWriter, r *http.Request, _ func()) bool {
			if read = read || r.URL.Path == leasesPath; read && r.URL.Path == leasesPath+"/fleet" {
				c.put(leasesPath+"/cp-0", map[string]any{"metadata": map[string]any{"name": "cp-0", "labels": map[string]any{"perch/group": "cp"}}, "spec": map[string]any{"holderIdentity": "b"}})
			}
			return false
		})
		waits(t, a.Acquire(t.Context(), in(cp, c1)), "another node acquired it first")
		if c.holder("cp-0") != "b" {
			t.Errorf("one %s: %s has it", name, c.holder("cp-0"))
		}
	}
}

func TestOneThatDoesNotTakeItsSlotKeepsOthersBackForAMinute(t *testing.T) {
	c := newCluster(t, "a", "b")
	c.agent("a", t.TempDir()).Settle(t.Context(), in(cp, c1), true)
	b := c.agent("b", t.TempDir())
	waits(t, b.Acquire(t.Context(), in(cp, c1)), "queued behind node a")
	b.view.EligibleSince["a"] = time.Now().Add(-rule.PriorityTimeout / 2)
	waits(t, b.Acquire(t.Context(), in(cp, c1)), "queued behind node a")
	b.view.EligibleSince["a"] = time.Now().Add(-rule.PriorityTimeout - time.Second)
	waits(t, b.Acquire(t.Context(), in(cp, c2)), "queued behind node a") // another commit, another chance
	waits(t, b.Acquire(t.Context(), in(cp, c1)), "queued behind node a")
	b.view.EligibleSince["a"] = time.Now().Add(-rule.PriorityTimeout - time.Second)
	goes(t, b.Acquire(t.Context(), in(cp, c1)))
}

func TestPausesAreObeyed(t *testing.T) {
	for key, want := range map[string]string{"perch/paused": "the rollout was paused by ann", "perch/paused.cp": `group "cp" was paused by ann`} {
		c := newCluster(t, "a")
		c.patch(leasesPath+"/fleet", fmt.Sprintf(`{"metadata": {"annotations": {%q: %q}}}`, key, `{"by":"ann","time":"2026-03-01T12:00:00Z"}`))
		waits(t, c.agent("a", t.TempDir()).Acquire(t.Context(), in(cp, c1)), want)
		c.patch(leasesPath+"/fleet", fmt.Sprintf(`{"metadata": {"annotations": {%q: "stop it"}}}`, key))
		waits(t, c.agent("a", t.TempDir()).Acquire(t.Context(), in(cp, c1)), "paused by unknown", "stop it")
	}
}
