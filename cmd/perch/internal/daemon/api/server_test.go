package api_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
)

func TestWhatTheSocketAnswers(t *testing.T) {
	for _, c := range []struct {
		method, path string
		status       int
		text         string
	}{
		{"POST", "/v1/sync", 202, "{\"accepted\":true}\n"},
		{"POST", "/v1/sync?wait=false", 202, "{\"accepted\":true}\n"},
		{"POST", "/v1/sync?wait=perhaps", 400, "{\"error\":\"parameter wait must be true or false, got \\\"perhaps\\\"\"}\n"},
		{"POST", "/v1/sync?alone=true", 202, "{\"accepted\":true}\n"},
		{"POST", "/v1/sync?putBack=true", 202, "{\"accepted\":true}\n"},
		{"POST", "/v1/sync?alone=perhaps", 400, "{\"error\":\"parameter alone must be true or false, got \\\"perhaps\\\"\"}\n"},
		{"GET", "/v1/sync", 405, "{\"error\":\"/v1/sync requires method POST, got GET\"}\n"},
		{"GET", "/metrics", 200, "perch_up 1\n"},
		{"POST", "/metrics", 405, "{\"error\":\"/metrics requires method GET, got POST\"}\n"},
		{"GET", "/healthz", 200, "ok\n"},
		{"GET", "/", 404, "{\"error\":\"unknown path /; check that the CLI and the agent have the same version\"}\n"},
		{"POST", "/v1/sync/all", 404, "{\"error\":\"unknown path /v1/sync/all; check that the CLI and the agent have the same version\"}\n"},
		{"POST", "/v2/sync", 404, "{\"error\":\"unknown path /v2/sync; check that the CLI and the agent have the same version\"}\n"},
	} {
		t.Run(c.method+" "+c.path, func(t *testing.T) {
			s := listen(t)
			status, header, text := s.do(c.method, c.path)
			if status != c.status || text != c.text {
				t.Errorf("%d %q", status, text)
			}
			if strings.HasPrefix(text, "{") && header.Get("Content-Type") != "application/json" {
				t.Errorf("%v", header)
			}
			if status == http.StatusMethodNotAllowed && header.Get("Allow") == "" {
				t.Errorf("%v", header)
			}
			if alone := s.alone.Load() > 0; alone != (c.path == "/v1/sync?alone=true") {
				t.Errorf("the agent was to go alone: %v", alone)
			}
			if back := s.back.Load() > 0; back != (c.path == "/v1/sync?putBack=true") {
				t.Errorf("the agent was to put back what was changed by hand: %v", back)
			}
			if asked := len(s.asked) > 0; asked != (c.status == 202) {
				t.Errorf("the agent was asked: %v", asked)
			}
		})
	}
}

func TestWithoutMetricsThereIsNoPageOfThem(t *testing.T) {
	s := newSite(t)
	o := s.options()
	o.Metrics = nil
	server, err := api.Listen(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { server.Serve(ctx) }) //nolint:errcheck // the answer tells
	if status, _, _ := s.do("GET", "/metrics"); status != http.StatusNotFound {
		t.Errorf("%d", status)
	}
	cancel()
	running.Wait()
}

func TestTheAgentIsToldToSkipTheRolloutSlot(t *testing.T) {
	s := listen(t)
	if _, err := api.NewClient(s.path).Sync(t.Context(), false, api.OptionSkipSlot, api.OptionRepairDrift); err != nil || s.alone.Load() != 1 || s.back.Load() != 1 {
		t.Errorf("%v, alone %d times", err, s.alone.Load())
	}
	ctx, cancel := context.WithCancel(t.Context())
	asked := make(chan error, 1)
	<-s.asked
	go func() {
		_, err := api.NewClient(s.path).Sync(ctx, true, api.OptionSkipSlot)
		asked <- err
	}()
	<-s.asked
	if s.alone.Load() != 2 {
		t.Errorf("alone %d times", s.alone.Load())
	}
	cancel()
	<-asked //nolint:errcheck // The request was canceled.
}

func TestSyncWithoutWaitIsAccepted(t *testing.T) {
	s := listen(t)
	result, err := api.NewClient(s.path).Sync(t.Context(), false)
	if result != nil || err != nil || len(s.asked) != 1 {
		t.Errorf("%v, %v, asked %d", result, err, len(s.asked))
	}
}

// A sync in progress may have polled Git before the request.
func TestWaitReturnsTheSyncThatBeganAfterTheRequest(t *testing.T) {
	s := listen(t)
	s.syncs.NotifyStarted() // an older one
	got := make(chan *api.Result)
	go func() {
		result, err := api.NewClient(s.path).Sync(t.Context(), true)
		if err != nil {
			t.Error(err)
		}
		got <- result
	}()
	<-s.asked
	s.syncs.NotifyFinished(api.Result{Outcome: "Unchanged", Commit: "old"})
	s.syncs.NotifyStarted()
	want := api.Result{Outcome: "RolledBack", Commit: "new", Digest: "d", Error: "it was unhealthy"}
	s.syncs.NotifyFinished(want)
	if result := <-got; result == nil || *result != want {
		t.Errorf("got %+v", result)
	}
}

func TestAllWaitersGetTheirResult(t *testing.T) {
	s := listen(t)
	ctx, cancel := context.WithCancel(t.Context())
	var agent, callers sync.WaitGroup
	agent.Go(func() { // whose n-th sync finds commit n
		for n := 1; ; n++ {
			select {
			case <-ctx.Done():
				return
			case <-s.asked:
			}
			s.syncs.NotifyStarted()
			s.syncs.NotifyFinished(api.Result{Outcome: "Confirmed", Commit: fmt.Sprint(n)})
		}
	})
	for range 20 {
		callers.Go(func() {
			last := 0
			for range 10 {
				result, err := api.NewClient(s.path).Sync(t.Context(), true)
				if err != nil {
					t.Error(err)
					return
				}
				n := 0
				if fmt.Sscan(result.Commit, &n); n <= last { //nolint:errcheck // then n is 0
					t.Errorf("the sync %d was got after %d", n, last)
				}
				last = n
			}
		})
	}
	callers.Wait()
	cancel()
	agent.Wait()
}

func TestWaitersLearnThatTheAgentStops(t *testing.T) {
	s := listen(t)
	got := make(chan error, 1)
	go func() {
		_, err := api.NewClient(s.path).Sync(t.Context(), true)
		got <- err
	}()
	<-s.asked
	s.stop()
	if err := <-got; err == nil || !strings.Contains(err.Error(), "the agent is shutting down") {
		t.Errorf("%v", err)
	}
}

func TestACancelledWaiterIsRemoved(t *testing.T) {
	s := listen(t)
	ctx, cancel := context.WithCancel(t.Context())
	got := make(chan error, 1)
	go func() {
		_, err := api.NewClient(s.path).Sync(ctx, true)
		got <- err
	}()
	<-s.asked
	cancel()
	if err := <-got; !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "the sync continues") {
		t.Errorf("%v", err)
	}
	s.syncs.NotifyStarted() // and nothing blocks
	s.syncs.NotifyFinished(api.Result{Outcome: "Unchanged"})
}

func TestWithoutAnAgentTheErrorSaysWhatToDo(t *testing.T) {
	s := newSite(t)
	want := "no agent is listening at " + s.path + ": check `systemctl status perch`, or run `perch once` to sync without the agent"
	if _, err := api.NewClient(s.path).Sync(t.Context(), false); err == nil || err.Error() != want {
		t.Errorf("nobody was ever there: %v", err)
	}
	leaveStale(t, s.path)
	if _, err := api.NewClient(s.path).Sync(t.Context(), true); err == nil || err.Error() != want {
		t.Errorf("the agent has died: %v", err)
	}
}

// Another program may listen at the path.
func TestAnInvalidResponseIsAnError(t *testing.T) {
	for _, c := range []struct{ name, answer, want string }{
		{"nothing", "", "did not send a complete response"},
		{"half", "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n{", "did not send a complete response"},
		{"another language", "SSH-2.0-x\r\n", "did not send a complete response"},
		{"no JSON", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi", "unexpected response from the agent"},
		{"no outcome", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}", "unexpected response from the agent"},
		{"an error", "HTTP/1.1 404 Not Found\r\nContent-Length: 15\r\n\r\n{\"error\":\"why\"}", "404 Not Found: why"},
		{"a page", "HTTP/1.1 502 Bad Gateway\r\nContent-Length: 6\r\n\r\n<html>", "502 Bad Gateway: \"<html>\""},
		{"accepted, but not waited for", "HTTP/1.1 202 Accepted\r\nContent-Length: 2\r\n\r\n{}", "202 Accepted"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSite(t)
			listener, err := net.Listen("unix", s.path)
			if err != nil {
				t.Fatal(err)
			}
			var serving sync.WaitGroup
			serving.Go(func() {
				for connection, err := listener.Accept(); err == nil; connection, err = listener.Accept() {
					connection.Read(make([]byte, 1000)) //nolint:errcheck // whatever it is
					connection.Write([]byte(c.answer))  //nolint:errcheck // the client tells
					connection.(*net.UnixConn).Close()  //nolint:errcheck // the same
				}
			})
			if result, err := api.NewClient(s.path).Sync(t.Context(), true); result != nil || err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, %v", result, err)
			}
			listener.Close() //nolint:errcheck // the test is over
			serving.Wait()
		})
	}
}

// leaveStale leaves a socket like that of a killed agent.
func leaveStale(t *testing.T, path string) {
	t.Helper()
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	listener.SetUnlinkOnClose(false)
	if err := listener.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Lstat(path); err != nil {
		t.Fatal(err)
	}
}
