package api_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/sync/control"
)

// site is a server at a real socket, and an agent's loop that syncs on request.
type site struct {
	steered, retried, alone, back atomic.Int32
	status                        atomic.Pointer[string]
	t                             *testing.T
	path                          string
	syncs                         api.SyncBroadcaster
	asked                         chan struct{}
	log                           testutil.Buffer
	stop                          func()
}

// folder returns a short path that other users can enter, but not write to.
func folder(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "perch-api-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) }) //nolint:errcheck // the test is over
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

func (s *site) options() api.Options {
	log := logrus.New()
	log.SetOutput(&s.log)
	return api.Options{
		Path: s.path,
		RequestSync: func() {
			select {
			case s.asked <- struct{}{}:
			default:
			}
		},
		Syncs:        &s.syncs,
		Node:         control.Node{Dir: filepath.Join(filepath.Dir(s.path), "state"), HoldFile: filepath.Join(filepath.Dir(s.path), "hold")},
		RecheckHolds: func() { s.steered.Add(1) },
		RetryImages:  func() { s.retried.Add(1) },
		SkipSlot:     func() { s.alone.Add(1) }, RepairDrift: func() { s.back.Add(1) },
		Status: func(context.Context) (any, error) {
			if text := s.status.Load(); text != nil {
				return map[string]string{"state": *text}, nil
			}
			return nil, errors.New("the disk is gone")
		},
		History: func() (any, error) { return []string{"one"}, nil },
		Metrics: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			io.WriteString(w, "perch_up 1\n") //nolint:errcheck // the test tells
		}),
		Log: log,
	}
}

func newSite(t *testing.T) *site {
	t.Helper()
	return &site{t: t, path: filepath.Join(folder(t), "perch.sock"), asked: make(chan struct{}, 1)}
}

// listen starts the server, and stops it with the test. It must leave no goroutine.
func listen(t *testing.T) *site {
	t.Helper()
	s := newSite(t)
	s.start()
	return s
}

func (s *site) start() {
	s.t.Helper()
	before := runtime.NumGoroutine()
	server, err := api.Listen(s.options())
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- server.Serve(ctx) }()
	s.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-served; err != nil {
			s.t.Error(err)
		}
		testutil.AssertNoGoroutineLeak(s.t, before)
		if _, err := os.Lstat(s.path); err == nil {
			s.t.Error("the socket is left")
		}
	})
	s.t.Cleanup(s.stop)
}

// do sends a request and returns the response's status and text.
func (s *site) do(method, path string) (int, http.Header, string) {
	s.t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", s.path)
	}}}
	r, err := http.NewRequestWithContext(s.t.Context(), method, "http://perch"+path, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	answer, err := client.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer answer.Body.Close() //nolint:errcheck // read
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return answer.StatusCode, answer.Header, string(text)
}
