package gitsrc_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// gate is a server that can be shut: it answers with a status then.
type gate struct {
	*httptest.Server
	status     atomic.Int64
	retryAfter string
	delay      time.Duration // before it answers with a status; set while nobody asks
	asked      atomic.Int64
}

func newGate(t *testing.T, r *gittest.Repo) *gate {
	t.Helper()
	g, open := &gate{}, serve(t, r).Config.Handler
	g.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		g.asked.Add(1)
		if status := int(g.status.Load()); status != 0 {
			time.Sleep(g.delay)
			if g.retryAfter != "" {
				w.Header().Set("Retry-After", g.retryAfter)
			}
			w.WriteHeader(status)
			return
		}
		open.ServeHTTP(w, req)
	}))
	t.Cleanup(g.Close)
	return g
}

func (g *gate) url() string { return g.URL + "/fleet/.git" }

func TestMirrorsAreTriedInOrder(t *testing.T) {
	r := gittest.New(t)
	want := r.Commit("a.yaml", "one\n")
	first, second := newGate(t, r), newGate(t, r)
	s, _ := source(t, first.url(), func(c *gitsrc.Config) { c.Mirrors = []gitsrc.Mirror{{URL: second.url()}} })
	wantCommit(t, fetch(t, s), want)
	if second.asked.Load() != 0 {
		t.Error("the mirror was asked while the first place works")
	}
	first.status.Store(http.StatusBadGateway)
	next := r.Commit("a.yaml", "two\n")
	wantCommit(t, fetch(t, s), next)
	second.status.Store(http.StatusForbidden)
	fetchError(t, s, "fetch "+first.url()+" main: ", "502", "; fetch ", second.url()+" main: ", "403")
}

// If the first server failed for a moment, a mirror that lags must not hide what is pushed to the first server.
func TestAMirrorThatLagsHidesNoCommitOfTheFirstServer(t *testing.T) {
	r, lagging := gittest.New(t), gittest.New(t)
	old := r.Commit("a.yaml", "one\n")
	lagging.Git("pull", "-q", r.Dir, "main")
	first := newGate(t, r)
	s, _ := source(t, first.url(), func(c *gitsrc.Config) { c.Mirrors = []gitsrc.Mirror{{URL: lagging.Dir}} })
	wantCommit(t, fetch(t, s), old)
	first.status.Store(http.StatusBadGateway)
	wantCommit(t, fetch(t, s), old)
	first.status.Store(0)
	fix := r.Commit("a.yaml", "two\n")
	wantCommit(t, fetch(t, s), fix)
}

// A mirror that has stopped copying must not hide that the first server fails, or names a commit that is refused.
func TestACommitOfAMirrorHasTheErrorOfTheFirstServer(t *testing.T) {
	r, old := gittest.New(t), gittest.New(t)
	want := r.Commit("a.yaml", "one\n")
	old.Git("pull", "-q", r.Dir, "main")
	first := newGate(t, r)
	s, _ := source(t, first.url(), func(c *gitsrc.Config) { c.Mirrors = []gitsrc.Mirror{{URL: old.Dir}} })
	c := fetch(t, s)
	accepted := c.Accepted
	if c.Fallback != nil {
		t.Errorf("the first place gave the commit, and yet: %v", c.Fallback)
	}
	r.Git("commit", "-q", "--amend", "-m", "rewritten")
	for range 2 {
		c = fetchAfter(t, s, accepted)
		wantCommit(t, c, want)
		wantRefusal(t, c.Fallback, gitsrc.ReasonDiverged)
	}
	first.status.Store(http.StatusUnauthorized)
	c = fetchAfter(t, s, accepted)
	wantCommit(t, c, want)
	errorSays(t, c.Fallback, first.url(), "401")
	first.status.Store(0)
	r.Git("reset", "-q", "--hard", want)
	if c = fetchAfter(t, s, accepted); c.Fallback != nil {
		t.Errorf("the first place gives the commit again, and yet: %v", c.Fallback)
	}
}

// A dead host costs a timeout. It must not cost that at each poll. But an operator may know that it is back.
func TestASlowServerIsAskedLastForAWhile(t *testing.T) {
	r := gittest.New(t)
	want := r.Commit("a.yaml", "one\n")
	first := newGate(t, r)
	first.status.Store(http.StatusGatewayTimeout)
	first.delay = 500 * time.Millisecond
	s, _ := source(t, first.url(), func(c *gitsrc.Config) {
		c.Mirrors, c.Timeout = []gitsrc.Mirror{{URL: r.Dir}}, 4*time.Second
	})
	wantCommit(t, fetch(t, s), want)
	asked := first.asked.Load()
	c := fetch(t, s)
	wantCommit(t, c, want)
	if first.asked.Load() != asked {
		t.Error("it is asked first at the next poll")
	}
	errorSays(t, c.Fallback, "504")
	s.AskAnew()
	first.status.Store(0)
	first.delay = 0
	if c := fetch(t, s); c.Fallback != nil {
		t.Errorf("somebody asked, and the first place was not: %v", c.Fallback)
	}
}

// While the first server is down, the old copy of a mirror is no rewind, whatever source.history allows. A rewind on the
// first server is one.
func TestAMirrorThatLagsIsNoRewind(t *testing.T) {
	for _, history := range []gitsrc.History{gitsrc.FastForwardOnly, gitsrc.Allow} {
		t.Run(string(history), func(t *testing.T) {
			r, lagging := gittest.New(t), gittest.New(t)
			old := r.Commit("a.yaml", "one\n")
			lagging.Git("pull", "-q", r.Dir, "main")
			r.Commit("a.yaml", "two\n")
			first := newGate(t, r)
			s, cfg := source(t, first.url(), func(c *gitsrc.Config) { c.Mirrors, c.History = []gitsrc.Mirror{{URL: lagging.Dir}}, history })
			accepted := fetch(t, s).Accepted
			first.status.Store(http.StatusBadGateway)
			wantNoRefusal(t, refusedAfter(t, s, accepted, "502", "mirror is out of date", old))
			if err := os.RemoveAll(cfg.Dir); err != nil { // without the cache nobody knows which of the two commits is older
				t.Fatal(err)
			}
			wantNoRefusal(t, refusedAfter(t, s, accepted, "502", "mirror is out of date"))
			first.status.Store(0)
			fetchAfter(t, s, accepted)
			r.Git("reset", "-q", "--hard", old)
			if history == gitsrc.Allow {
				wantCommit(t, fetchAfter(t, s, accepted), old)
				return
			}
			wantRefusal(t, refusedAfter(t, s, accepted), gitsrc.ReasonRewind)
		})
	}
}

func wantNoRefusal(t *testing.T, err error) {
	t.Helper()
	if refusal := (*gitsrc.Refusal)(nil); errors.As(err, &refusal) {
		t.Errorf("it is a refusal for %s: %v", refusal.Reason, err)
	}
}

// A server with a refused commit must not keep a node from a mirror with a good one.
func TestAMirrorThatIsRewoundIsPassedOver(t *testing.T) {
	r, old := gittest.New(t), gittest.New(t)
	r.Commit("a.yaml", "one\n")
	old.Git("pull", "-q", r.Dir, "main")
	s, _ := source(t, old.Dir, func(c *gitsrc.Config) { c.Mirrors = []gitsrc.Mirror{{URL: r.Dir}} })
	want := r.Commit("a.yaml", "two\n")
	accepted := gitsrc.Accepted{Commit: want, Follows: "main"}
	wantCommit(t, fetchAfter(t, s, accepted), want)
	s, _ = source(t, old.Dir)
	wantRefusal(t, refusedAfter(t, s, accepted), gitsrc.ReasonDiverged) // it has never seen the newer one
}

func TestRetryAfterIsRespected(t *testing.T) {
	r := gittest.New(t)
	want := r.Commit("a.yaml", "one\n")
	g := newGate(t, r)
	g.retryAfter = "3600"
	g.status.Store(http.StatusTooManyRequests)
	s, _ := source(t, g.url())
	fetchError(t, s, "429")
	asked := g.asked.Load()
	err := fetchError(t, s, "429", "will not retry before")
	if g.asked.Load() != asked {
		t.Error("it was asked again within the time that it had named")
	}
	if strings.Count(err.Error(), g.url()) != 1 {
		t.Errorf("it says more than once what was fetched: %v", err)
	}
	g.retryAfter = "1"
	s, _ = source(t, g.url())
	fetchError(t, s, "429")
	g.status.Store(0)
	time.Sleep(1100 * time.Millisecond) // the time that it had named, on a real server's clock
	wantCommit(t, fetch(t, s), want)
}

// A download that is refused is not repeated at each poll.
func TestWhatIsTooLargeIsNotDownloadedAgain(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	srv := serve(t, r)
	s, _ := source(t, srv.url(), func(c *gitsrc.Config) { c.Limits.FetchBytes = 20_000 })
	first := fetch(t, s).Accepted
	r.Commit("large.yaml", noise(1000))
	refusedAfter(t, s, first, "too many bytes downloaded")
	packs := srv.packs.Load()
	refusedAfter(t, s, first, "too many bytes downloaded", "will not retry the download before")
	if srv.packs.Load() != packs {
		t.Error("the pack was asked for again")
	}
	r.Git("reset", "-q", "--hard", first.Commit)
	want := r.Commit("a.yaml", "small\n")
	wantCommit(t, fetchAfter(t, s, first), want)
}
