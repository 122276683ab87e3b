package fleet

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/fleet/rule"
)

func TestWithoutAnAnswerThereIsNoSlot(t *testing.T) {
	for name, f := range map[string]struct {
		answer func(w http.ResponseWriter, r *http.Request)
		words  []string
	}{
		"it hangs":             {func(w http.ResponseWriter, r *http.Request) { <-r.Context().Done(); hangUp(w) }, []string{"exceeded"}}, // what it says then may still arrive
		"it hangs up":          {func(w http.ResponseWriter, _ *http.Request) { hangUp(w) }, []string{"EOF"}},
		"it is forbidden":      {respond(403, `User "perch:node:a" cannot`), []string{"403 Forbidden", "cannot", "kubeconfig"}},
		"it is not known":      {respond(401, "Unauthorized"), []string{"401"}},
		"there is no such":     {respond(404, `namespaces "perch-system" not found`), []string{"404", `namespaces "perch-system" not found`}},
		"there is a conflict":  {respond(409, "again"), nil},
		"there are too many":   {tooMany, []string{"429"}},
		"there is no etcd":     {respond(500, "etcdserver: leader changed"), []string{"500", "leader changed"}},
		"it answers garbage":   {func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>") }, []string{"read response"}},
		"it answers of itself": {func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{") }, []string{"read response"}},
		"it never ends":        {endlessJSON, nil},
	} {
		for _, at := range []string{"PATCH " + nodesPath, "GET " + leasesPath + "/fleet", "GET " + leasesPath, "GET " + nodesPath, "POST " + leasesPath} {
			t.Run(name+" at "+at, func(t *testing.T) {
				if strings.HasPrefix(at, "PATCH") && (strings.HasPrefix(name, "it answers") || name == "it never ends") {
					t.Skip("nobody reads that")
				}
				if at == "GET "+leasesPath+"/fleet" && name == "there is no such" {
					t.Skip("then nobody has paused anything")
				}
				t.Parallel()
				c := newCluster(t, "a")
				a := c.agent("a", t.TempDir())
				if name == "it hangs" || name == "it never ends" {
					a.timeouts.request = time.Second
				}
				c.fails(func(w http.ResponseWriter, r *http.Request, _ func()) bool {
					if r.Method+" "+r.URL.Path == at || strings.HasPrefix(at, "PATCH") && r.Method == http.MethodPatch {
						f.answer(w, r)
						return true
					}
					return false
				})
				words := f.words
				if name != "there is a conflict" {
					words = append([]string{"failed to request a rollout slot from the cluster", "no new change starts", "perch sync --alone"}, words...)
				}
				if at == "PATCH "+nodesPath && name == "there is no such" {
					words = []string{"Node a does not exist", "the kubelet registers the Node"}
				}
				err := a.Acquire(t.Context(), in(cp, c1))
				waits(t, err, words...)
				var wait *rule.RetryAfterError
				if errors.As(err, &wait) && name == "there are too many" && wait.After < 30*time.Second {
					t.Errorf("it asks again after %s", wait.After)
				}
				if c.holder("cp-0") != "" {
					t.Errorf("it has acquired a slot: %s", c.holder("cp-0"))
				}
				c.fails(nil)
				a.timeouts.request = defaultTimeouts.request
				goes(t, later(a).Acquire(t.Context(), in(cp, c1)))
			})
		}
	}
	t.Run("nobody listens", func(t *testing.T) {
		c := newCluster(t, "a")
		a := c.agent("a", t.TempDir())
		c.server.Close()
		waits(t, a.Acquire(t.Context(), in(cp, c1)), "connection refused", "--alone")
		if again := later(a).Settle(t.Context(), in(cp, c1), true).Again; again == 0 {
			t.Error("what could not be told is not told again")
		}
	})
	t.Run("there is no kubeconfig", func(t *testing.T) {
		c := newCluster(t, "a")
		a := c.agent("a", t.TempDir())
		a.config.Kubeconfig = filepath.Join(t.TempDir(), "kubeconfig")
		waits(t, a.Acquire(t.Context(), in(cp, c1)), "kubernetes.kubeconfig", "no such file")
	})
	t.Run("the agent is stopped", func(t *testing.T) {
		c := newCluster(t, "a")
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := c.agent("a", t.TempDir()).Acquire(ctx, in(cp, c1)); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
	t.Run("the disk is full", func(t *testing.T) {
		c := newCluster(t, "a")
		a := c.agent("a", filepath.Join(t.TempDir(), "missing"))
		waits(t, a.Acquire(t.Context(), in(cp, c1)), "save rollout slot state")
		if c.holder("cp-0") != "" {
			t.Error("a slot is acquired that would be forgotten")
		}
	})
}

// lost has one kind of request done, and its answer lost.
func lost(method string) func(w http.ResponseWriter, r *http.Request, handle func()) bool {
	return func(w http.ResponseWriter, r *http.Request, handle func()) bool {
		if r.Method != method {
			return false
		}
		handle()
		hangUp(w)
		return true
	}
}

func TestASlotWhoseAnswerWasLost(t *testing.T) {
	t.Run("is found at the next look", func(t *testing.T) {
		c := newCluster(t, "a", "b")
		a := c.agent("a", t.TempDir())
		c.fails(lost(http.MethodPost))
		waits(t, a.Acquire(t.Context(), in(cp, c1)))
		c.fails(nil)
		if c.holder("cp-0") != "a" || !a.MayHoldSlot() {
			t.Fatal("the test does not do what it is to")
		}
		goes(t, later(a).Acquire(t.Context(), in(cp, c1)))
		if c.holder("cp-1") != "" {
			t.Error("a second one is taken")
		}
	})
	t.Run("is given back if the node does not go on", func(t *testing.T) {
		c := newCluster(t, "a")
		a := c.agent("a", t.TempDir())
		c.fails(lost(http.MethodPost))
		waits(t, a.Acquire(t.Context(), in(cp, c1)))
		c.fails(nil)
		later(a).Settle(t.Context(), in(cp, c2), true)
		if c.holder("cp-0") != "-" {
			t.Errorf("%s has it", c.holder("cp-0"))
		}
	})
	t.Run("and that comes later is given back as well", func(t *testing.T) {
		c := newCluster(t, "a")
		a := c.agent("a", t.TempDir())
		a.inFlightTimeout = time.Minute
		c.fails(func(w http.ResponseWriter, r *http.Request, _ func()) bool {
			if r.Method == http.MethodPost {
				hangUp(w)
			}
			return r.Method == http.MethodPost
		})
		waits(t, a.Acquire(t.Context(), in(cp, c1)))
		c.fails(nil)
		if again := later(a).Settle(t.Context(), in(cp, c2), true).Again; again < 50*time.Second || again > time.Minute {
			t.Errorf("it looks again after %s", again)
		}
		c.patch(leasesPath+"/cp-0", `{"metadata": {"labels": {"perch/group": "cp"}}, "spec": {"holderIdentity": "a"}}`)
		a.unconfirmedWriteAt = time.Now().Add(-time.Hour)
		if a.Settle(t.Context(), in(cp, c2), true); c.holder("cp-0") != "-" {
			t.Errorf("%s has it", c.holder("cp-0"))
		}
		c.requests()
		if a.Settle(t.Context(), in(cp, c2), true); len(c.requests()) > 0 {
			t.Error("it is never sure")
		}
	})
	t.Run("when it was given back is written anew", func(t *testing.T) {
		c := newCluster(t, "a")
		a := c.agent("a", t.TempDir())
		goes(t, a.Acquire(t.Context(), in(cp, c1)))
		c.fails(func(w http.ResponseWriter, r *http.Request, _ func()) bool {
			if r.Method == http.MethodPut {
				hangUp(w)
			}
			return r.Method == http.MethodPut
		})
		before := c.objects[leasesPath+"/cp-0"]["metadata"].(map[string]any)["resourceVersion"]
		a.Settle(t.Context(), in(cp, c1).ran(), true)
		c.fails(nil)
		goes(t, later(a).Acquire(t.Context(), in(cp, c2)))
		if after := c.objects[leasesPath+"/cp-0"]["metadata"].(map[string]any)["resourceVersion"]; after == before || c.holder("cp-0") != "a" {
			t.Errorf("what is on its way still would free the slot: %v, %v", before, after)
		}
	})
}

// A rollback ends while others are told of it, or the agent is stopped. Who then holds back keeps them waiting for its slot.
func TestARequestThatIsCancelledIsNoFailureOfTheCluster(t *testing.T) {
	c := newCluster(t, "a")
	a := c.agent("a", t.TempDir())
	goes(t, a.Acquire(t.Context(), in(cp, c1)))
	over, end := context.WithCancel(t.Context())
	c.fails(func(_ http.ResponseWriter, r *http.Request, _ func()) bool {
		end()
		<-r.Context().Done()
		return true
	})
	if a.Settle(over, in(cp, c1).failed(), false).Again == 0 {
		t.Error("who could not tell others does not try again")
	}
	c.fails(nil)
	if settled := a.Settle(t.Context(), in(cp, c1).failed(), true); settled.Again != 0 || c.holder("cp-0") != "-" {
		t.Errorf("%+v, and the slot has %s", settled, c.holder("cp-0"))
	}
}

// Who had no answer asks nobody anything for a while, each time for longer, and says why.
func TestAClusterThatDoesNotAnswerIsLeftAlone(t *testing.T) {
	c := newCluster(t, "a")
	a := c.agent("a", t.TempDir())
	c.fails(func(w http.ResponseWriter, r *http.Request, _ func()) bool {
		respond(500, "no etcd")(w, r)
		return true
	})
	for i := range 3 {
		var wait *rule.RetryAfterError
		err := later(a).Acquire(t.Context(), in(cp, c1))
		if waits(t, err, "500", "no etcd"); errors.As(err, &wait) && wait.After < initialBackoff<<i/2 {
			t.Errorf("after %d failures it waits for %s", i+1, wait.After)
		}
		before := wait.After
		if len(c.requests()) == 0 {
			t.Fatal("when it is time it does not ask")
		}
		err = a.Acquire(t.Context(), in(cp, c1))
		if waits(t, err, "failed to request a rollout slot from the cluster", "500", "no etcd"); errors.As(err, &wait) && wait.After > before {
			t.Errorf("it is held back for %s, and waits for %s", before, wait.After)
		}
		if again := a.Settle(t.Context(), in(cp, c1), true).Again; again <= 0 || again > before {
			t.Errorf("it is held back for %s, and tells after %s", before, again)
		}
		if got := c.requests(); len(got) > 0 {
			t.Errorf("while it is held back it asks %v", got)
		}
	}
	c.fails(nil)
	a.connection.backoffUntil = time.Now().Add(24 * time.Hour) // by a clock that was put back since
	goes(t, a.Acquire(t.Context(), in(cp, c1)))
	if a.connection.lastErr != nil || a.Settle(t.Context(), in(cp, c1).ran(), true) != (outcome{}) || c.holder("cp-0") != "-" {
		t.Errorf("after an answer it holds back still: %+v", a.connection)
	}
}

func TestWhoIsNotAllowedToGiveBackSaysSoOnce(t *testing.T) {
	c := newCluster(t, "a")
	a := c.agent("a", t.TempDir())
	said := &log{}
	a.config.Log = logTo(said)
	goes(t, a.Acquire(t.Context(), in(cp, c1)))
	c.fails(func(w http.ResponseWriter, r *http.Request, _ func()) bool { respond(403, "no")(w, r); return true })
	for range 3 {
		later(a).Settle(t.Context(), in(cp, c1).ran(), true)
	}
	if n := strings.Count(said.text(), "level=warning"); n != 1 || !strings.Contains(said.text(), "cannot be released") {
		t.Errorf("%d times:\n%s", n, said.text())
	}
}

// The Node of a machine that was cut off is deleted, as operators are told to do. Back in its network it would change beside whoever takes its slot over.
func TestANodeWhoseNodeWasDeletedHasNoSlot(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b := c.agent("a", t.TempDir()), c.agent("b", t.TempDir())
	goes(t, b.Acquire(t.Context(), in(cp, c1)))
	waits(t, a.Acquire(t.Context(), in(cp, c1)), "node b has held a rollout slot") // and has told its Node all that it has to say
	c.remove(nodesPath + "/a")
	b.Settle(t.Context(), in(cp, c1).ran(), true)
	waits(t, later(a).Acquire(t.Context(), in(cp, c1)), "Node a was deleted or re-registered")
	waits(t, later(a).Acquire(t.Context(), in(cp, c1)), "Node a does not exist")
	if c.holder("cp-0") != "-" {
		t.Error("it has acquired a slot that anybody may take away from it")
	}
	c.put(nodesPath+"/a", map[string]any{"metadata": map[string]any{"name": "a"}})
	goes(t, later(a).Acquire(t.Context(), in(cp, c1)))
}
