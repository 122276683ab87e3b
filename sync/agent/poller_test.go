package agent_test

import (
	"context"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestACommitThatDoesNotDescendFromTheLastOneChangesNothing(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	s.git(s.tree, "push", "-q", "--force", "origin", "HEAD~1:main")
	if log := s.sync(lifecycle.Refused); !strings.Contains(log, "level=error") || !strings.Contains(log, "was reset to an ancestor") {
		t.Errorf("log: %s", log)
	}
	if log := s.sync(lifecycle.Refused); log != "" {
		t.Errorf("it is said again: %s", log)
	}
	s.wantImage("etcd:2")
	if err := os.RemoveAll(filepath.Join(filepath.Dir(s.dir), "git")); err != nil { // the cache holds nothing that counts
		t.Fatal(err)
	}
	s.sync(lifecycle.Refused)
	s.push("etcd:3")
	s.sync(lifecycle.Confirmed)
	s.wantImage("etcd:3")
}

func (s *site) wantImage(image string) {
	s.t.Helper()
	data, err := os.ReadFile(filepath.Join(s.dir, "etcd.yaml"))
	if err != nil || !strings.Contains(string(data), image) {
		s.t.Errorf("the node does not run %s: %s %v", image, data, err)
	}
}

func TestWhileACommitIsRefusedDriftIsHealed(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	s.git(s.tree, "push", "-q", "--force", "origin", "HEAD~1:main")
	s.sync(lifecycle.Refused)
	if err := os.Remove(filepath.Join(s.dir, "etcd.yaml")); err != nil {
		t.Fatal(err)
	}
	s.sync(lifecycle.Confirmed)
	s.wantImage("etcd:2")
}

func TestWhatCannotBeRecordedAsAcceptedIsNotBegun(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.push("etcd:2")
	state := filepath.Join(filepath.Dir(s.dir), "state")
	accepted := filepath.Join(state, "accepted.json")
	if err := os.Remove(accepted); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(accepted, []byte(`{"commit"`), 0o600); err != nil {
		t.Fatal(err)
	}
	if log := s.sync(lifecycle.Failed); !strings.Contains(log, "accepted.json is corrupt") {
		t.Errorf("log: %s", log)
	}
	if err := os.Remove(accepted); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(accepted, 0o700); err != nil { // nothing can be renamed over it
		t.Fatal(err)
	}
	s.sync(lifecycle.Failed)
	s.wantImage("etcd:1")
	if err := os.Remove(accepted); err != nil {
		t.Fatal(err)
	}
	s.sync(lifecycle.Confirmed)
	s.wantImage("etcd:2")
}

func TestSilenceRaisesTheAlarmOnce(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.Alarms = agent.Alarms{Unverified: time.Nanosecond, Age: time.Hour}
	s.rebuild()
	s.git(s.bare, "update-ref", "-d", "refs/heads/main")
	time.Sleep(time.Second) // what is recorded has whole seconds
	if log := s.sync(lifecycle.Failed); strings.Contains(log, "source.alarms") {
		t.Errorf("a node that was off for days has its first look: %s", log)
	}
	if log := s.sync(lifecycle.Failed); !strings.Contains(log, "no acceptable commit has been fetched since") {
		t.Errorf("log: %s", log)
	}
	if log := s.sync(lifecycle.Failed); log != "" {
		t.Errorf("it is said again: %s", log)
	}
	stateDir := filepath.Join(filepath.Dir(s.dir), "state")
	if last, err := state.ReadLastSync(stateDir); err != nil || last.Alarm == "" || last.VerifiedAt.IsZero() {
		t.Errorf("recorded is %+v, %v", last, err)
	}
	s.git(s.tree, "push", "-q", "origin", "HEAD:main")
	if log := s.sync(lifecycle.Unchanged); !strings.Contains(log, "the source is up to date again") {
		t.Errorf("log: %s", log)
	}
	s.Alarms.Age = time.Nanosecond // somebody holds back newer commits
	s.rebuild()
	if log := s.sync(lifecycle.Unchanged); !strings.Contains(log, "newer commits may be withheld") {
		t.Errorf("log: %s", log)
	}
}

func TestEachSyncIsObserved(t *testing.T) {
	s := newSite(t)
	var polled []string
	s.Publish = func(now status.Node, synced bool) {
		if synced {
			polled = append(polled, string(now.LastSync.Outcome)+" "+now.LastSync.PollResult)
		}
	}
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.sync(lifecycle.Unchanged)
	s.git(s.bare, "update-ref", "-d", "refs/heads/main")
	s.sync(lifecycle.Failed)
	if got := strings.Join(polled, ", "); got != "Confirmed new, Unchanged unchanged, Failed failed" {
		t.Errorf("published: %s", got)
	}
}

// A degraded node has errors of its own, which say nothing about Git.
func TestWhatCameOfAPollIsKnownAlsoOnADegradedNode(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.judge = unhealthy
	s.push("etcd:2")
	s.sync(lifecycle.Degraded)
	s.git(s.bare, "update-ref", "-d", "refs/heads/main")
	s.sync(lifecycle.Degraded)
	if last := s.Store.LastSync(); last.PollResult != "failed" {
		t.Errorf("nothing is there to be refused, and the poll is called %q", last.PollResult)
	}
}

// Who follows another branch for a while, and then the first one again, does not open the door to its old commits.
func TestEachThingThatIsFollowedHasItsOwnLastCommit(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.git(s.tree, "push", "-q", "origin", "HEAD:hotfix")
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	main := s.Poller.Source
	hotfix, err := gitsrc.New(gitsrc.Config{URL: s.bare, Ref: "hotfix", Dir: filepath.Join(filepath.Dir(s.dir), "git")})
	if err != nil {
		t.Fatal(err)
	}
	s.Poller.Source = hotfix
	s.sync(lifecycle.Confirmed)
	s.wantImage("etcd:1")
	s.Poller.Source = main
	s.git(s.tree, "push", "-q", "--force", "origin", "HEAD~1:main")
	s.sync(lifecycle.Refused)
	s.git(s.tree, "push", "-q", "--force", "origin", "HEAD:main")
	s.sync(lifecycle.Confirmed)
	s.wantImage("etcd:2")
}

// A mirror that has stopped copying must not hide that the first place names what is refused, or does not answer.
func TestAMirrorHidesNothingThatTheFirstPlaceSays(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	old := filepath.Join(t.TempDir(), "old.git")
	s.git(t.TempDir(), "clone", "-q", "--bare", s.bare, old)
	source, err := gitsrc.New(gitsrc.Config{URL: s.bare, Mirrors: []gitsrc.Mirror{{URL: old}}, Ref: "main", Dir: filepath.Join(filepath.Dir(s.dir), "git")})
	if err != nil {
		t.Fatal(err)
	}
	s.Poller.Source = source
	seen := s.published()
	s.sync(lifecycle.Confirmed)
	verified := seen.VerifiedAt

	s.git(s.tree, "commit", "-q", "--amend", "-m", "rewritten")
	s.git(s.tree, "push", "-q", "--force", "origin", "HEAD:main")
	if log := s.sync(lifecycle.Unchanged); !strings.Contains(log, "level=error") || !strings.Contains(log, "the commit from source.url was refused") {
		t.Errorf("log: %s", log)
	}
	if seen.FallbackRefusal == nil || seen.FallbackRefusal.Reason != gitsrc.ReasonDiverged || seen.Refusal != nil || seen.PollResult != "unchanged" {
		t.Errorf("published: %+v", seen)
	}
	if log := s.sync(lifecycle.Unchanged); log != "" {
		t.Errorf("it is said again: %s", log)
	}

	if err := os.Rename(s.bare, s.bare+".gone"); err != nil {
		t.Fatal(err)
	}
	s.Alarms = agent.Alarms{Unverified: time.Nanosecond}
	s.rebuild()
	time.Sleep(time.Second) // what is recorded has whole seconds
	if log := s.sync(lifecycle.Unchanged); !strings.Contains(log, "fetching from source.url failed") || !strings.Contains(log, "only from a mirror") {
		t.Errorf("log: %s", log)
	}
	last, err := state.ReadLastSync(filepath.Join(filepath.Dir(s.dir), "state"))
	if err != nil || !last.VerifiedAt.Equal(verified) || !strings.Contains(last.Fallback, s.bare) || last.Error != "" {
		t.Errorf("recorded is %+v, %v; the first place last named a good commit at %s", last, err, verified)
	}

	if err := os.Rename(s.bare+".gone", s.bare); err != nil {
		t.Fatal(err)
	}
	s.git(old, "push", "-q", "--force", s.bare, "main")
	s.Alarms.Unverified = time.Hour
	if log := s.sync(lifecycle.Unchanged); !strings.Contains(log, "switched back from a mirror") || !strings.Contains(log, "the source is up to date again") {
		t.Errorf("log: %s", log)
	}
}

// The first place has the say: that its branch was moved back is refused also while a mirror is down.
func TestARewindIsRefusedWhileAMirrorIsDown(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.push("etcd:2")
	source, err := gitsrc.New(gitsrc.Config{URL: s.bare, Mirrors: []gitsrc.Mirror{{URL: s.bare + ".down"}}, Ref: "main", Dir: filepath.Join(filepath.Dir(s.dir), "git")})
	if err != nil {
		t.Fatal(err)
	}
	s.Poller.Source = source
	s.sync(lifecycle.Confirmed)
	s.git(s.tree, "push", "-q", "--force", "origin", "HEAD~1:main")
	s.sync(lifecycle.Refused)
}

// What a mirror names is no answer while the first place is down, also at those polls that leave that one out, since it costs time.
func TestWhatAMirrorNamesIsNoRefusalWhileTheFirstPlaceIsDown(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.git(s.tree, "commit", "-q", "--amend", "-m", "rewritten")
	s.git(s.tree, "push", "-q", "--force", "origin", "HEAD:main")
	dead := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(500 * time.Millisecond)
		w.WriteHeader(http.StatusGatewayTimeout)
	}))
	t.Cleanup(dead.Close)
	source, err := gitsrc.New(gitsrc.Config{URL: dead.URL + "/fleet.git", Mirrors: []gitsrc.Mirror{{URL: s.bare}}, Ref: "main", Dir: filepath.Join(filepath.Dir(s.dir), "git"), Timeout: 4 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	s.Poller.Source = source
	for range 2 {
		s.sync(lifecycle.Failed)
		if said := s.Store.LastSync().Error; !strings.Contains(said, "server error (") || !strings.Contains(said, "has diverged") {
			t.Errorf("it says %s", said)
		}
	}
}

// Whoever asks for a sync may know that the first place is back, also where that has just cost time in vain.
func TestWhoAsksForASyncHasTheFirstPlaceAsked(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	questions := make(chan struct{}, 10)
	dead := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		questions <- struct{}{}
		time.Sleep(500 * time.Millisecond)
		w.WriteHeader(http.StatusGatewayTimeout)
	}))
	t.Cleanup(dead.Close)
	source, err := gitsrc.New(gitsrc.Config{URL: dead.URL + "/fleet.git", Mirrors: []gitsrc.Mirror{{URL: s.bare}}, Ref: "main", Dir: filepath.Join(filepath.Dir(s.dir), "git"), Timeout: 4 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	s.Poller.Source = source
	synced := make(chan struct{}, 10)
	s.Publish = func(_ status.Node, ended bool) {
		if ended {
			synced <- struct{}{}
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	asked, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		s.Run(ctx, agent.PollSchedule{Schedule: cron.Every(time.Hour)}, asked)
	}()
	for range 2 {
		<-synced
		if len(questions) == 0 {
			t.Error("the first place was not asked")
		}
		for len(questions) > 0 {
			<-questions
		}
		asked <- struct{}{}
	}
	cancel()
	<-ended
}

// An empty repository answers: the first push to it is seen at the next poll. So is the fix of one that cannot be used.
func TestLooksAtAnEmptyRepositoryDoNotBecomeSeldom(t *testing.T) {
	for name, says := range map[string]error{
		"empty": gitsrc.ErrNoRef, "too large": &gitsrc.LimitError{What: "bytes downloaded", Limit: 1}, "corrupt": gitsrc.ErrCorrupt,
	} {
		t.Run(name, func(t *testing.T) { looksStayOften(t, says) })
	}
}

// unusable is a Git server that answers, with nothing that could be used.
type unusable struct {
	agent.Source
	says error
}

func (s unusable) Fetch(context.Context, gitsrc.Accepted) (*gitsrc.Commit, error) { return nil, s.says }

func looksStayOften(t *testing.T, says error) {
	t.Helper()
	s := newSite(t)
	s.Poller.Source = unusable{s.Poller.Source, says}
	looks := make(chan struct{}, 100)
	s.Publish = func(_ status.Node, synced bool) {
		if synced {
			looks <- struct{}{}
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	schedule := &quickly{}
	go func() {
		defer close(ended)
		s.Run(ctx, agent.PollSchedule{Schedule: schedule}, nil)
	}()
	for range 5 {
		<-looks
	}
	cancel()
	<-ended
	if most := 5 + len(looks); schedule.times > most {
		t.Errorf("the schedule was asked for %d times after %d looks: some were passed over", schedule.times, most)
	}
}

// quickly is a schedule of a hundred looks a second. It counts the times that it has named.
type quickly struct{ times int }

func (q *quickly) Next(after time.Time) time.Time {
	q.times++
	return after.Add(10 * time.Millisecond)
}

// Whoever has pushed looks into the status for that, whether this node can use it or not.
func TestWhatGitNamesIsKnownAlsoWhereItCannotBeUsed(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	good := s.Store.LastSync()
	if n := good.Newest; n.Commit != good.Desired.Commit || n.Subject != "etcd:1" || n.UnusableReason != "" {
		t.Errorf("after a good push Git names %+v", n)
	}
	named := func(outcome lifecycle.Outcome, commit, reason string) {
		t.Helper()
		s.sync(outcome)
		last := s.Store.LastSync()
		if n := last.Newest; n.Commit != commit || n.UnusableReason == "" || !strings.Contains(n.UnusableReason, reason) {
			t.Errorf("Git names %+v, and not %s, which is %s", n, commit, reason)
		}
		if last.Desired.Commit != good.Desired.Commit {
			t.Errorf("the node wants %+v", last.Desired)
		}
	}
	s.pushTypo()
	named(lifecycle.Failed, s.git(s.tree, "rev-parse", "HEAD"), "pods/etcd.yaml")
	if err := os.Rename(s.bare, s.bare+".away"); err != nil {
		t.Fatal(err)
	}
	named(lifecycle.Failed, s.git(s.tree, "rev-parse", "HEAD"), "pods/etcd.yaml") // nobody answers, and that is what is known
	if err := os.Rename(s.bare+".away", s.bare); err != nil {
		t.Fatal(err)
	}
	s.git(s.tree, "push", "-q", "--force", "origin", "HEAD~1:main")
	named(lifecycle.Refused, s.git(s.tree, "rev-parse", "HEAD~1"), "reset to an ancestor")
}

// An agent that is stopped while it asks Git has learnt nothing about Git.
func TestAFetchThatAStopEndedIsNoFailedPoll(t *testing.T) {
	s := newSite(t)
	ctx, stop := context.WithCancel(t.Context())
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		stop()
		<-r.Context().Done()
	}))
	t.Cleanup(silent.Close)
	source, err := gitsrc.New(gitsrc.Config{URL: silent.URL + "/fleet.git", Ref: "main", Dir: filepath.Join(filepath.Dir(s.dir), "git")})
	if err != nil {
		t.Fatal(err)
	}
	s.Poller.Source = source
	seen := s.published()
	s.Sync(ctx) //nolint:errcheck // it was stopped
	if seen.Outcome != lifecycle.Interrupted || seen.PollResult != "" {
		t.Errorf("published: %+v", seen)
	}
}

// An operator who rolls back while a commit is being rendered has not made it unusable.
func TestACommitWhoseRenderingWasBrokenOffIsNotCalledUnusable(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	s.push("etcd:3")
	s.Poller.Render = func(ctx context.Context, _ fs.FS, _ []string, _ string, _ nodeselect.Vars) (render.Manifests, error) {
		s.hold(at(first))
		s.Requests.RecheckHolds()
		<-ctx.Done()
		return nil, context.Cause(ctx)
	}
	s.sync(lifecycle.Confirmed)
	if n := s.Store.LastSync().Newest; n.UnusableReason != "" {
		t.Errorf("Git names %+v", n)
	}
}

func TestPoller_NamesTheFleetFileInItsErrors(t *testing.T) {
	s := newSite(t)
	s.put("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlay: []\n")
	s.push("etcd:1")
	err := s.Poller.Poll(t.Context()).Err
	if err == nil || !strings.Contains(err.Error(), "invalid fleet file: perch.yaml line ") || !strings.HasSuffix(err.Error(), "push a fix") {
		t.Errorf("error = %v; want one that names the fleet file and asks for a fix", err)
	}
}
