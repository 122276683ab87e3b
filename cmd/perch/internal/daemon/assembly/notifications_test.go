package assembly

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	notices "github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// unassembledNode returns a Node without an agent, which is enough for startNotifier.
func unassembledNode(c config.AgentConfiguration, log logrus.FieldLogger) *Node {
	return &Node{config: c, options: Options{Log: log}}
}

// An agent dies just after a rollback, perhaps in its first run. The next one reports it, once.
func TestEventsBeforeACrashAreDelivered(t *testing.T) {
	t.Run("the first agent dies", func(t *testing.T) { dies(t) })
	t.Run("a later one dies", func(t *testing.T) { dies(t, state.LastSync{Outcome: "Unchanged"}) })
}

// dies makes an agent sync, roll back a revision and die. The next one has to report that.
func dies(t *testing.T, syncs ...state.LastSync) {
	bodies := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		data, _ := io.ReadAll(r.Body)
		bodies <- string(data)
	}))
	defer server.Close()
	dir := t.TempDir()
	c := config.AgentConfiguration{Node: nodeselect.Node{Name: "n"}, State: config.State{Dir: dir}, Notifications: []notices.Config{{URL: server.URL}}}
	log := logrus.New()
	log.SetOutput(io.Discard)
	run := func(dies func(*state.Store), syncs ...state.LastSync) {
		store, err := state.Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close() //nolint:errcheck // of a test
		ctx, cancel := context.WithCancel(context.Background())
		told, ended := unassembledNode(c, log).startNotifier(ctx, status.New(store.State(), state.Holds{}, nil), func(string) {})
		for _, last := range syncs {
			last.Time = time.Now()
			told(status.New(store.State(), state.Holds{}, &last))
		}
		dies(store)
		cancel()
		ended()
	}
	run(func(s *state.Store) {
		stored := state.State{Confirmed: &state.Origin{Digest: "a", Commit: "c-a"}}
		stored.Reject(state.Rejection{Origin: state.Origin{Digest: "b", Commit: "c-b", Subject: "bad"}, Reason: "it crashes", RejectedAt: time.Now()})
		if err := s.Save(stored); err != nil {
			t.Fatal(err)
		}
	}, syncs...)
	for range 2 {
		refused := &state.Refusal{Reason: state.ReasonRolledBack, Commit: "c-b"}
		run(func(*state.Store) {}, state.LastSync{Outcome: "Refused", Error: "blocked", Refusal: refused}, state.LastSync{Outcome: "Unchanged"})
	}
	close(bodies)
	var got []string
	for body := range bodies {
		got = append(got, body)
	}
	if len(got) != 1 || !strings.Contains(got[0], `"event":"RolledBack"`) || !strings.Contains(got[0], "it crashes") {
		t.Errorf("%d notifications: %v", len(got), got)
	}
}

func TestWithoutReceiversNothingIsWritten(t *testing.T) {
	dir := t.TempDir()
	told, ended := unassembledNode(config.AgentConfiguration{State: config.State{Dir: dir}}, logrus.New()).startNotifier(context.Background(), status.Node{}, nil)
	told(status.Node{LastSync: &state.LastSync{Outcome: "Degraded", Error: "x"}})
	ended() // and waits for nobody
	if _, err := os.Stat(dir + "/notifications.json"); err == nil {
		t.Error("a file was written")
	}
}

// Who removes the last receiver is told what did not reach it, once, as for any other. Nothing of it is sent to a receiver that comes months later.
func TestWhatWaitsForTheLastReceiverIsDroppedWithIt(t *testing.T) {
	dir, dropped := t.TempDir(), 0
	var log testutil.Buffer
	logger := logrus.New()
	logger.SetOutput(&log)
	start := func(receivers ...notices.Config) (func(status.Node), func()) {
		c := config.AgentConfiguration{Node: nodeselect.Node{Name: "n"}, State: config.State{Dir: dir}, Notifications: receivers}
		return unassembledNode(c, logger).startNotifier(t.Context(), status.Node{}, func(result string) {
			if result == notices.Dropped {
				dropped++
			}
		})
	}
	server := httptest.NewServer(nil)
	server.Close()
	told, ended := start(notices.Config{URL: server.URL})
	told(status.Node{LastSync: &state.LastSync{Outcome: "Degraded", Error: "x", Time: time.Now()}})
	ended()
	for range 2 {
		_, ended = start()
		ended()
	}
	if said := strings.Count(log.String(), "is no longer configured"); said != 1 || dropped != 1 {
		t.Errorf("it is said %d times, and %d are counted:\n%s", said, dropped, log.String())
	}
	if data, err := os.ReadFile(dir + "/notifications.json"); err != nil || strings.Contains(string(data), "waiting") {
		t.Errorf("on the disk is %s (%v)", data, err)
	}
}

// An agent that is told to stop brings what it is writing to its end first.
func TestWhatAStoppingAgentComesToIsTold(t *testing.T) {
	bodies := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		data, _ := io.ReadAll(r.Body)
		bodies <- string(data)
	}))
	defer server.Close()
	c := config.AgentConfiguration{Node: nodeselect.Node{Name: "n"}, State: config.State{Dir: t.TempDir()}, Notifications: []notices.Config{{URL: server.URL, Events: notices.Kinds}}}
	log := logrus.New()
	log.SetOutput(io.Discard)
	ctx, cancel := context.WithCancel(t.Context())
	told, ended := unassembledNode(c, log).startNotifier(ctx, status.Node{}, func(string) {})
	cancel()
	time.Sleep(100 * time.Millisecond) // in which those would end that go by the context
	told(status.Node{Confirmed: &state.Origin{Digest: "a", Commit: "c-a"}, LastSync: &state.LastSync{Outcome: "Confirmed", Time: time.Now()}})
	ended()
	select {
	case body := <-bodies:
		if !strings.Contains(body, "c-a") {
			t.Errorf("got %s", body)
		}
	default:
		t.Error("nobody was told")
	}
}

func TestFormatEventMessage_NamesCausesWithoutTheirAuthors(t *testing.T) {
	flag := state.Cause{Commit: "bbb", Subject: "Keep Events", Author: "Ann"}
	for want, causes := range map[string]state.Causes{
		"commit ccc Edit the README":             {},
		"commit ccc, changed by bbb Keep Events": {Commits: []state.Cause{flag}},
		"commit ccc (see git log aaa..ccc)":      {Base: "aaa", Head: "ccc", IsIncomplete: true},
	} {
		revision := &notices.Revision{Commit: "ccc", Subject: "Edit the README", Causes: causes}
		if got := formatEventMessage(notices.Event{Revision: revision}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
