package fleet

import (
	"net/http"
	"strings"
	"testing"
	"time"
)

// It has no slot, tells nobody anything, and does not wait for who is to look at the commit first.
func TestWhoRepairsItselfHearsWhatOthersHaveAgainstThat(t *testing.T) {
	c := newCluster(t, "a", "b")
	a, b := c.agent("a", t.TempDir()), c.agent("b", t.TempDir())
	goes(t, a.Acquire(t.Context(), in(pair, c1)))
	a.Settle(t.Context(), in(pair, c1).failed(), true)
	c.requests()
	refuses(t, b.CheckFix(t.Context(), in(pair, c1).node(false)))
	goes(t, b.CheckFix(t.Context(), in(pair, c2).node(false)))
	for _, asked := range c.requests() {
		if !strings.HasPrefix(asked, http.MethodGet) {
			t.Errorf("it does more than to ask: %s", asked)
		}
	}
	a.Settle(t.Context(), in(pair, c1).backsOff(), true)
	waits(t, b.CheckFix(t.Context(), in(pair, c1).node(false)), "is not known to be the cause")
	a.Settle(t.Context(), in(pair, c1).failed(), true)
	c.remove(nodesPath + "/a") // and its slot says so still
	refuses(t, b.CheckFix(t.Context(), in(pair, c1).node(false)))
}

// What is to be repaired may be the API server.
func TestAClusterThatDoesNotAnswerHasNothingAgainstARepair(t *testing.T) {
	c := newCluster(t, "a", "b")
	a, b := c.agent("a", t.TempDir()), c.agent("b", t.TempDir())
	a.Settle(t.Context(), in(pair, c1).failed(), true)
	c.fails(func(w http.ResponseWriter, r *http.Request, _ func()) bool {
		respond(500, "no etcd")(w, r)
		return true
	})
	c.requests()
	for range 2 {
		goes(t, b.CheckFix(t.Context(), in(pair, c1).node(false)))
	}
	if asked := c.requests(); len(asked) != 1 {
		t.Errorf("a cluster that fails is asked %v", asked)
	}
	answer := make(chan struct{})
	c.fails(func(http.ResponseWriter, *http.Request, func()) bool { <-answer; return false })
	b = later(b)
	b.timeouts.request = 50 * time.Millisecond
	began := time.Now()
	goes(t, b.CheckFix(t.Context(), in(pair, c1).node(false)))
	if took := time.Since(began); took > 10*time.Second {
		t.Errorf("an unhealthy node waits for %s", took)
	}
	close(answer)
	c.fails(nil)
	b.timeouts.request = defaultTimeouts.request // a busy machine takes longer
	refuses(t, later(b).CheckFix(t.Context(), in(pair, c1).node(false)))
}
