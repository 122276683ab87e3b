package api_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/sync/state"
)

func (s *site) holds() state.Holds { return state.ReadHolds(s.options().Node.Dir, "") }

// post sends a body as it is.
func (s *site) post(path, body string) (int, string) {
	s.t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", s.path)
	}}}
	answer, err := client.Post("http://perch"+path, "application/json", strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	defer answer.Body.Close() //nolint:errcheck // read
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return answer.StatusCode, string(text)
}

func TestAnOperationIsDoneBeforeTheResponse(t *testing.T) {
	s := listen(t)
	answer, err := api.NewClient(s.path).Do(t.Context(), "hold", api.Request{Reason: "disk"}, false)
	if err != nil || answer.Holds.Node == nil || s.holds().Node == nil || s.holds().Node.Reason != "disk" {
		t.Errorf("%+v, %v", answer, err)
	}
	if len(s.asked) != 1 || answer.Result != nil {
		t.Errorf("asked %d, %+v", len(s.asked), answer.Result)
	}
	if _, err := api.NewClient(s.path).Do(t.Context(), "release", api.Request{}, false); err != nil || s.holds().Node != nil {
		t.Errorf("%+v, %v", s.holds(), err)
	}
}

func TestARefusalIsNoServerError(t *testing.T) {
	s := listen(t)
	for _, c := range []struct {
		what  string
		order api.Request
		want  string
	}{
		{"release", api.Request{}, "not held"},
		{"rollback", api.Request{}, "previous revision is unknown"},
		{"retry", api.Request{Digest: "abc"}, "no revision"},
	} {
		_, err := api.NewClient(s.path).Do(t.Context(), c.what, c.order, true)
		if !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", c.what, err)
		}
	}
	if len(s.asked) != 0 || s.steered.Load() != 0 || s.retried.Load() != 0 {
		t.Error("the agent was told of it")
	}
}

func TestAnInvalidBodyChangesNothing(t *testing.T) {
	s := listen(t)
	for body, want := range map[string]string{"{": "EOF", "[]": "array", `{"pods": "etcd"}`: "unknown field", `{"pod": 1}`: "number",
		`{"reason": "` + strings.Repeat("x", 70000) + `"}`: "too large"} {
		if status, text := s.post("/v1/hold", body); status != http.StatusBadRequest || !strings.Contains(text, want) {
			t.Errorf("%.40q: %d %s", body, status, text)
		}
	}
	if s.holds().Node != nil {
		t.Error("the node is held")
	}
	if status, text := s.post("/v1/hold", ""); status != http.StatusOK || s.holds().Node == nil { // the body is optional
		t.Errorf("%d %s", status, text)
	}
}

func TestWaitReturnsTheSyncAfterTheOperation(t *testing.T) {
	s := listen(t)
	s.syncs.NotifyStarted() // an older one
	got := make(chan api.Response)
	go func() {
		answer, err := api.NewClient(s.path).Do(t.Context(), "retry", api.Request{}, true)
		if err != nil {
			t.Error(err)
		}
		got <- answer
	}()
	<-s.asked
	if s.retried.Load() != 1 {
		t.Error("the agent has synced before it knew of the order")
	}
	s.syncs.NotifyFinished(api.Result{Outcome: "Unchanged"})
	s.syncs.NotifyStarted()
	s.syncs.NotifyFinished(api.Result{Outcome: "Confirmed", Digest: "d"})
	if answer := <-got; answer.Result == nil || answer.Result.Digest != "d" || answer.Message == "" {
		t.Errorf("%+v", answer)
	}
}

func TestWatchSendsChangesOnly(t *testing.T) {
	s := listen(t)
	say := func(state string) { s.status.Store(&state) }
	say("one")
	seen := make(chan string, 10)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		ended <- api.NewClient(s.path).Watch(ctx, func(status json.RawMessage) error { seen <- string(status); return nil })
	}()
	if got := <-seen; got != `{"state":"one"}` {
		t.Errorf("%s", got)
	}
	select {
	case got := <-seen:
		t.Errorf("told again: %s", got)
	case <-time.After(2500 * time.Millisecond):
	}
	say("two")
	if got := <-seen; got != `{"state":"two"}` {
		t.Errorf("%s", got)
	}
	cancel()
	if err := <-ended; err == nil {
		t.Error("it ended well")
	}
}

// Whoever watches would sit before an empty screen.
func TestWatchSaysWhyThereIsNoStatus(t *testing.T) {
	s := listen(t)
	err := api.NewClient(s.path).Watch(t.Context(), func(json.RawMessage) error { return nil })
	if err == nil || !strings.Contains(err.Error(), "the disk is gone") {
		t.Errorf("%v", err)
	}
}

func TestStoppingTheAgentEndsWatch(t *testing.T) {
	s := listen(t)
	text := "one"
	s.status.Store(&text)
	seen, ended := make(chan struct{}, 10), make(chan error, 1)
	go func() {
		ended <- api.NewClient(s.path).Watch(t.Context(), func(json.RawMessage) error { seen <- struct{}{}; return nil })
	}()
	<-seen
	s.stop()
	select {
	case <-ended: //nolint:errcheck // Only the end matters.
	case <-time.After(2 * time.Minute):
		t.Error("it is still watched")
	}
}

func TestStatusAndHistoryAreWhatTheAgentSays(t *testing.T) {
	s := listen(t)
	var status map[string]string
	if err := api.NewClient(s.path).Get(t.Context(), "status", &status); err == nil || !strings.Contains(err.Error(), "the disk is gone") {
		t.Errorf("%v", err)
	}
	text := "well"
	s.status.Store(&text)
	if err := api.NewClient(s.path).Get(t.Context(), "status", &status); err != nil || status["state"] != "well" {
		t.Errorf("%v, %v", status, err)
	}
	var history []string
	if err := api.NewClient(s.path).Get(t.Context(), "history", &history); err != nil || len(history) != 1 {
		t.Errorf("%v, %v", history, err)
	}
}
