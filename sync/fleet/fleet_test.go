package fleet

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestWhatTheClusterIsAsked(t *testing.T) {
	server := newServer(t)
	s := serve(t, server.kubeconfig(t, "token: t0ken"))
	state := standing("RolledBack")
	state.Message = "etcd \x1b[31mcrashes\n" + strings.Repeat("ä", 5000)
	e := Event{ID: "1", Reason: "RolledBack", Warning: true, Message: strings.Repeat("ö", 5000), Time: time.Now()}
	s.Report(state, e)
	eventually(t, "two requests", func() bool { return len(server.got()) == 2 })
	method, patch, _ := strings.Cut(server.got()[0], " {")
	if method != "PATCH /api/v1/nodes/cp-1?fieldManager=perch" || server.headers[0].Get("Content-Type") != "application/merge-patch+json" ||
		server.headers[0].Get("Authorization") != "Bearer t0ken" || server.headers[0].Get("User-Agent") != "perch/v0" {
		t.Errorf("got %s with %v", method, server.headers[0])
	}
	var node struct {
		Metadata map[string]map[string]string
	}
	if err := json.Unmarshal([]byte("{"+patch), &node); err != nil {
		t.Fatal(err)
	}
	for _, values := range node.Metadata {
		maps.DeleteFunc(values, func(key, value string) bool { return value == "" && strings.HasPrefix(key, "perch/") }) // The patch removes these.
	}
	got := node.Metadata["annotations"]
	if len(node.Metadata) != 2 || len(node.Metadata["labels"]) != 0 || len(got) != 5 || got[AnnotationOutcome] != "RolledBack" || got[AnnotationCommit] != "c-RolledBack" || got[AnnotationDigest] != "d" ||
		got[AnnotationSince] != "2026-03-01T10:00:00Z" || !strings.HasPrefix(got[AnnotationMessage], "etcd [31mcrashes ä") || len(got[AnnotationMessage]) > maxMessageBytes {
		t.Errorf("got %v", node)
	}
	method, text, _ := strings.Cut(server.got()[1], " {")
	var created eventsv1.Event
	if err := json.Unmarshal([]byte("{"+text), &created); err != nil {
		t.Fatal(err)
	}
	if method != "POST /apis/events.k8s.io/v1/namespaces/default/events?fieldManager=perch" || created.Regarding.Kind != "Node" || created.Regarding.Name != "cp-1" ||
		created.Reason != "RolledBack" || created.Type != "Warning" || created.ReportingController != "perch" || len(created.Note) > maxEventNoteBytes {
		t.Errorf("%s %+v", method, created)
	}
	s.Report(standing("Confirmed"))
	eventually(t, "a third", func() bool { return len(server.got()) == 3 })
	if !strings.Contains(server.got()[2], `"perch/message":null`) {
		t.Errorf("a message that is not so any more stays: %s", server.got()[2])
	}
	for range 100 {
		s.Report(standing("Confirmed"))
	}
	time.Sleep(100 * time.Millisecond)
	if n := len(server.got()); n != 3 {
		t.Errorf("an idle node asked %d times", n-3)
	}
}

// Before Kubernetes 1.35 a kubelet's credential could create Events of the core group alone; test/integration/fleetreport has the rules and an API server
// that holds to them.
func TestAnOlderClusterGetsItsEventsToo(t *testing.T) {
	server := newServer(t)
	server.answers(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/apis/events.k8s.io/") {
			respond(403, `events.events.k8s.io is forbidden: User "system:node:cp-1" cannot create resource "events" in API group "events.k8s.io" in the namespace "default"`)(w, r)
		}
	})
	s := serve(t, server.kubeconfig(t, "token: t0ken"))
	s.Report(standing("Confirmed"), event("Recovered"))
	eventually(t, "three requests", func() bool { return len(server.got()) == 3 })
	method, text, _ := strings.Cut(server.got()[2], " {")
	var created corev1.Event
	if err := json.Unmarshal([]byte("{"+text), &created); err != nil {
		t.Fatal(err)
	}
	if method != "POST /api/v1/namespaces/default/events?fieldManager=perch" || created.InvolvedObject.Name != "cp-1" || created.Reason != "Recovered" || created.Message != "it is so" {
		t.Errorf("%s %+v", method, created)
	}
	s.stop()
	if n := len(server.got()); n != 3 || strings.Contains(s.log.text(), "level=warning") {
		t.Errorf("%d requests, and it is said:\n%s", n, s.log.text())
	}
}

// A server that does not answer as it should costs this goroutine its time and nobody else anything. When it is healthy again it hears
// what is so now.
func TestAServerThatFails(t *testing.T) {
	cut := func(text string) func(http.ResponseWriter, *http.Request) {
		return func(w http.ResponseWriter, _ *http.Request) {
			conn, _, err := http.NewResponseController(w).Hijack()
			if err != nil {
				return
			}
			fmt.Fprint(conn, text)
			_ = conn.Close()
		}
	}
	for name, c := range map[string]struct {
		answer func(http.ResponseWriter, *http.Request)
		warns  string
	}{
		"hangs":         {testutil.NeverRespond, ""},
		"hangs up":      {cut(""), ""},
		"says garbage":  {cut("SSH-2.0-OpenSSH\r\n"), ""},
		"breaks off":    {cut("HTTP/1.1 500 Internal Server Error\r\nContent-Length: 100\r\n\r\n{"), ""},
		"is busy":       {respond(429, "slow down"), ""},
		"has no etcd":   {respond(500, "etcdserver: leader changed"), ""},
		"knows no such": {respond(404, `nodes "cp-1" not found`), ""},
		"sends elsewhere": {func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "https://127.0.0.1:1/", http.StatusTemporaryRedirect)
		}, ""},
		"never stops":       {func(w http.ResponseWriter, r *http.Request) { endless(w, r) }, ""},
		"knows nobody":      {respond(401, "Unauthorized"), "401 Unauthorized: Unauthorized; the credential in /"},
		"forbids it":        {respond(403, "node cp-2 is not allowed"), "node cp-2 is not allowed; /"},
		"forbids it loudly": {respond(403, strings.Repeat("\u202ex", 100_000)), "403 Forbidden"},
	} {
		t.Run(name, func(t *testing.T) {
			server := newServer(t)
			before := runtime.NumGoroutine()
			server.answers(c.answer)
			s := serve(t, server.kubeconfig(t, "token: t0ken"))
			if name == "hangs" {
				s.timeouts.request = 2 * time.Second
			}
			for i := range 100 {
				s.Report(standing(lifecycle.Outcome(fmt.Sprint("old-", i))), event(fmt.Sprint("e-", i)))
			}
			tried := len(server.got()) // maybe before all was reported
			eventually(t, "some tries", func() bool { return len(server.got()) >= tried+3 })
			s.Report(standing("Confirmed"))
			server.answers(nil)
			eventually(t, "the last event and the last standing", func() bool { // which may not have been part of the try that got through
				all := strings.Join(server.got(), "\n")
				return strings.Contains(all, `"reason":"e-99"`) && strings.Contains(all, `"perch/outcome":"Confirmed"`)
			})
			all := strings.Join(server.got(), "\n")
			if !strings.Contains(all, `"perch/outcome":"Confirmed"`) || strings.Contains(all, `"reason":"e-67"`) || !strings.Contains(all, `"reason":"e-68"`) {
				t.Errorf("not the newest is told:\n%s", all)
			}
			warned := strings.Count(s.log.text(), "level=warning")
			if c.warns == "" && warned != 0 || c.warns != "" && (warned != 1 || !strings.Contains(s.log.text(), c.warns)) {
				t.Errorf("%d warnings:\n%s", warned, s.log.text())
			}
			if strings.Contains(s.log.text(), "t0ken") {
				t.Errorf("the token is shown:\n%s", s.log.text())
			}
			eventually(t, "nothing but its own goroutine is left, and no connection", func() bool { return runtime.NumGoroutine() <= before+1 })
			s.stop()
			if sentBytes.Load() > 32<<20 {
				t.Errorf("%d MiB of an answer were read", sentBytes.Load()>>20)
			}
		})
	}
}

// sentBytes is how much of the endless answers went out: what the kernel holds, and what somebody has read.
var sentBytes atomic.Int64

func endless(w http.ResponseWriter, r *http.Request) {
	w.WriteHeader(http.StatusInternalServerError)
	for r.Context().Err() == nil {
		n, err := w.Write(make([]byte, 64<<10))
		if sentBytes.Add(int64(n)); err != nil {
			return
		}
	}
}

// Neither to report nor to stop waits for an API server that hangs, and would for an hour.
func TestItKeepsTheAgentNeitherFromWorkNorFromStopping(t *testing.T) {
	server := newServer(t)
	server.answers(testutil.NeverRespond)
	s := serve(t, server.kubeconfig(t, "token: t"))
	s.timeouts.request = time.Hour
	s.Report(standing("Degraded"))
	eventually(t, "a request", func() bool { return len(server.got()) == 1 })
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := range 100 {
			s.Report(standing(lifecycle.Outcome(fmt.Sprint(i))), event(fmt.Sprint(i)))
		}
		s.stop()
	}()
	eventually(t, "it is told and stopped", func() bool {
		select {
		case <-done:
			return true
		default:
			return false
		}
	})
	if n := len(server.got()); n != 1 {
		t.Errorf("%d requests to a server that hangs", n)
	}
}

// An event whose answer was lost is there already; one that the API server does not understand it never will.
func TestEventsThatAreNotTriedAgain(t *testing.T) {
	for _, code := range []int{409, 400, 413, 422} {
		server := newServer(t)
		server.answers(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				w.WriteHeader(code)
			}
		})
		s := serve(t, server.kubeconfig(t, "token: t"))
		s.Report(standing("Degraded"), event("one"), event("two"))
		old := event("three")
		old.Time = old.Time.Add(-maxEventAge - time.Minute)
		s.Report(standing("Degraded"), old)
		eventually(t, "all requests", func() bool { return len(server.got()) >= 3 })
		time.Sleep(100 * time.Millisecond)
		if got := server.got(); len(got) != 3 {
			t.Errorf("%d: %d requests: %v", code, len(got), got)
		}
	}
}

func TestRetryAfterIsObeyed(t *testing.T) {
	server := newServer(t)
	server.answers(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusTooManyRequests)
	})
	s := serve(t, server.kubeconfig(t, "token: t"))
	s.Report(standing("Degraded"))
	eventually(t, "a request", func() bool { return len(server.got()) == 1 })
	server.answers(nil)
	eventually(t, "another one", func() bool { return len(server.got()) == 2 })
	server.mutex.Lock()
	defer server.mutex.Unlock()
	if waited := server.times[1].Sub(server.times[0]); waited < time.Second {
		t.Errorf("another request after %s", waited)
	}
}

// The API server is the one of the kubeconfig, and so is who gets its token.
func TestARedirectIsNotFollowed(t *testing.T) {
	server, other := newServer(t), newServer(t) // of one authority
	server.answers(func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, other.URL+r.URL.RequestURI(), http.StatusTemporaryRedirect)
	})
	s := serve(t, server.kubeconfig(t, "token: t"))
	s.Report(standing("Degraded"))
	eventually(t, "some tries", func() bool { return len(server.got()) >= 3 })
	if n := len(other.got()); n != 0 {
		t.Errorf("%d requests to another server", n)
	}
}
