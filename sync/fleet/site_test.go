package fleet

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

var quick = timeouts{initialBackoff: 20 * time.Millisecond, maxBackoff: 50 * time.Millisecond, request: time.Minute, shutdown: 100 * time.Millisecond}

// server is no API server: it answers as it is told to, and keeps what it was asked. Those that concern a real one are in
// test/integration/fleetreport.
type server struct {
	*httptest.Server
	mutex    sync.Mutex
	requests []string // method, path and body
	headers  []http.Header
	times    []time.Time
	answer   func(w http.ResponseWriter, r *http.Request)
}

func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	data, _ := io.ReadAll(r.Body)
	s.mutex.Lock()
	s.requests = append(s.requests, r.Method+" "+r.URL.RequestURI()+" "+string(data))
	s.headers = append(s.headers, r.Header.Clone())
	s.times = append(s.times, time.Now())
	answer := s.answer
	s.mutex.Unlock()
	if answer != nil {
		answer(w, r)
	}
}

func (s *server) got() []string {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return slices.Clone(s.requests)
}

func (s *server) answers(answer func(w http.ResponseWriter, r *http.Request)) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.answer = answer
}

func respond(code int, message string) func(http.ResponseWriter, *http.Request) {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(code)
		fmt.Fprintf(w, `{"kind":"Status","apiVersion":"v1","message":%q}`, message)
	}
}

func newServer(t *testing.T) *server {
	t.Helper()
	s := &server{}
	s.Server = httptest.NewTLSServer(s)
	t.Cleanup(s.Close)
	return s
}

// kubeconfig writes one for a server, with a user's lines.
func (s *server) kubeconfig(t *testing.T, user string) string {
	t.Helper()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
	return write(t, fmt.Sprintf(kubeconfig, "certificate-authority-data: "+base64.StdEncoding.EncodeToString(ca), s.URL+"/", user))
}

const kubeconfig = `apiVersion: v1
kind: Config
clusters: [{name: c, cluster: {%s, server: "%s"}}]
users: [{name: u, user: {%s}}]
contexts: [{name: x, context: {cluster: c, user: u}}]
current-context: x
`

func write(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "kubeconfig")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

type site struct {
	*Cluster
	log  *log
	stop func()
}

type log struct {
	mutex sync.Mutex
	bytes.Buffer
}

func (b *log) Write(p []byte) (int, error) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	return b.Buffer.Write(p)
}

func (b *log) text() string {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	return b.String()
}

func serve(t *testing.T, kubeconfig string) *site {
	t.Helper()
	s := &site{log: &log{}}
	logger := logrus.New()
	logger.SetOutput(s.log)
	logger.SetLevel(logrus.DebugLevel)
	s.Cluster = New(Config{Access: apiclient.Access{Kubeconfig: kubeconfig, Node: "cp-1", Version: "v0", Log: logger}}, "")
	s.timeouts = quick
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

func eventually(t *testing.T, what string, is func() bool) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); !is(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("in vain: %s", what)
		}
	}
}

var at = time.Date(2026, 3, 1, 10, 0, 0, 0, time.UTC)

func standing(outcome lifecycle.Outcome) status.Summary {
	return status.Summary{Outcome: outcome, Confirmed: state.Origin{Commit: "c-" + string(outcome), Digest: "d"}, Since: at}
}

func event(reason string) Event {
	return Event{ID: reason, Reason: reason, Message: "it is so", Time: time.Now()}
}
