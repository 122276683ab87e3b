package notify

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

var quick = timing{initialBackoff: 20 * time.Millisecond, maxBackoff: 50 * time.Millisecond, shutdownTimeout: 200 * time.Millisecond}

// receiver is a server that keeps its requests, and responds as the test says.
type receiver struct {
	*httptest.Server
	mutex    sync.Mutex
	requests []request
	answers  []func(w http.ResponseWriter, r *http.Request) // used one after the other; then 200
}

type request struct {
	at     time.Time
	header http.Header
	method string
	body   string
}

func (s *receiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	data, _ := io.ReadAll(r.Body)
	s.mutex.Lock()
	s.requests = append(s.requests, request{time.Now(), r.Header.Clone(), r.Method, string(data)})
	var answer func(http.ResponseWriter, *http.Request)
	if len(s.answers) > 0 {
		answer, s.answers = s.answers[0], s.answers[1:]
	}
	s.mutex.Unlock()
	if answer != nil {
		answer(w, r)
	}
}

func (s *receiver) got() []request {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return slices.Clone(s.requests)
}

func receive(t *testing.T, answers ...func(http.ResponseWriter, *http.Request)) *receiver {
	t.Helper()
	s := &receiver{answers: answers}
	s.Server = httptest.NewServer(s)
	t.Cleanup(s.Close)
	return s
}

func code(status int) func(http.ResponseWriter, *http.Request) {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
}

// hang answers nothing until the client or the test gives up.
func hang(t *testing.T) func(http.ResponseWriter, *http.Request) {
	ended := make(chan struct{})
	t.Cleanup(func() { close(ended) })
	return func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-r.Context().Done():
		case <-ended:
		}
	}
}

// site is a notifier that runs.
type site struct {
	*Notifier
	dir     string
	log     *testutil.Buffer
	stop    func()
	mutex   sync.Mutex
	results map[string]int
}

func (s *site) result(name string) int {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.results[name]
}

// serve runs a notifier with a state folder until the test ends or stops it.
func serve(t *testing.T, dir string, targets ...Config) *site {
	t.Helper()
	s := &site{dir: dir, log: &testutil.Buffer{}, results: map[string]int{}}
	log := logrus.New()
	log.SetOutput(s.log)
	log.SetLevel(logrus.DebugLevel)
	s.Notifier = New(targets, Options{Node: "cp-1", Version: "v0", Dir: dir, Log: log, OnResult: func(r string) {
		s.mutex.Lock()
		defer s.mutex.Unlock()
		s.results[r]++
	}})
	s.timing = quick
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.Serve(ctx)
	}()
	s.stop = func() { cancel(); <-ended }
	t.Cleanup(s.stop)
	return s
}

func event(kind Kind, message string) Event {
	return newEvent("cp-1", kind, time.Now(), "", message, newRevision(origin("b")), newRevision(origin("a")))
}

func eventually(t *testing.T, what string, is func() bool) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); !is(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("in vain: %s", what)
		}
	}
}

func file(t *testing.T, name, content string, mode os.FileMode) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), mode); err != nil {
		t.Fatal(err)
	}
	return path
}

// restartAt serves at an address that a server had before.
func restartAt(t *testing.T, handler http.Handler, address string) *httptest.Server {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(handler)
	_ = server.Listener.Close()
	server.Listener = listener
	server.Start()
	t.Cleanup(server.Close)
	return server
}
