package notify

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/internal/testing/certtest"
)

func TestPayloads(t *testing.T) {
	server := receive(t)
	s := serve(t, t.TempDir(), Config{URL: server.URL + "/hook", SecretFile: file(t, "secret", "s3cret\n", 0o600), BearerTokenFile: file(t, "token", "t0ken", 0o600)},
		Config{URL: server.URL + "/none", Events: []Kind{Confirmed}})
	e := newEvent("cp-1", RolledBack, start, "", "it is unhealthy", &Revision{Digest: "d", Commit: "c", Subject: "subject", Author: "author"}, &Revision{Digest: "d0", Commit: "c0"})
	e.Time = time.Now().UTC().Truncate(time.Second)
	s.Publish(Memory{}, []Event{e})
	eventually(t, "a notification", func() bool { return len(server.got()) == 1 && s.result(Delivered) == 1 })
	got := server.got()[0]
	want := fmt.Sprintf(`{"apiVersion":"perch/v1alpha1","kind":"Notification","node":"cp-1","id":%q,"event":"RolledBack","time":%q,"message":"it is unhealthy",`+
		`"revision":{"digest":"d","commit":"c","subject":"subject","author":"author"},"confirmed":{"digest":"d0","commit":"c0"}}`, e.ID, e.Time.Format(time.RFC3339))
	if got.body != want || got.method != http.MethodPost {
		t.Errorf("%s got\n%s, want\n%s", got.method, got.body, want)
	}
	mac := hmac.New(sha256.New, []byte("s3cret"))
	mac.Write([]byte(got.body))
	for name, value := range map[string]string{"X-Hub-Signature-256": "sha256=" + hex.EncodeToString(mac.Sum(nil)), "Authorization": "Bearer t0ken",
		"Content-Type": "application/json", "X-Perch-Event": "RolledBack", "X-Perch-Delivery": e.ID, "User-Agent": "perch/v0"} {
		if got.header.Get(name) != value {
			t.Errorf("%s is %q, want %q", name, got.header.Get(name), value)
		}
	}
}

// The author of a commit must not be able to notify a whole channel.
func TestTextForSlackIsEscaped(t *testing.T) {
	server := receive(t)
	s := serve(t, t.TempDir(), Config{URLFile: file(t, "url", server.URL+"/services/T/B/x\n", 0o600), Format: "slack"})
	e := newEvent("cp-1", Refused, time.Now(), "unsigned", "no & <b>", &Revision{Commit: "0123456789abcdef", Subject: "<!channel> hi"}, nil)
	s.Publish(Memory{}, []Event{e})
	eventually(t, "a notification", func() bool { return len(server.got()) == 1 })
	var got map[string]string
	if err := json.Unmarshal([]byte(server.got()[0].body), &got); err != nil {
		t.Fatal(err)
	}
	want := "*Refused*: node cp-1 refused the desired revision; nothing was changed (unsigned)\ncommit 0123456789ab &lt;!channel&gt; hi\nno &amp; &lt;b&gt;"
	if len(got) != 1 || got["text"] != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestACommitsSubjectMentionsNobody(t *testing.T) {
	for subject, want := range map[string]string{
		"@channel: fix":                 "@\u200bchannel: fix",
		"_@all":                         "_@\u200ball",
		"@@here":                        "@\u200b@\u200bhere",
		"x@everyone":                    "x@\u200beveryone",
		"<!here> <@U024BE7LH>":          "&lt;!here&gt; &lt;@\u200bU024BE7LH&gt;",
		"clone git@git.example.com:x/y": "clone git@git.example.com:x/y",
	} {
		e := newEvent("cp-1", Refused, time.Now(), "", "", &Revision{Commit: "0123456789abcdef", Subject: subject}, nil)
		if text := formatSlackText("", "cp-1", e); !strings.HasSuffix(text, "\ncommit 0123456789ab "+want) {
			t.Errorf("%q is told as %q, want %q", subject, text, want)
		}
	}
}

// The agent keeps the control plane running. No receiver may delay it, nor another receiver.
func TestAServerThatHangsDelaysNoOtherTarget(t *testing.T) {
	before := runtime.NumGoroutine()
	stuck, fine := receive(t), receive(t)
	for range 200 {
		stuck.answers = append(stuck.answers, hang(t))
	}
	s := serve(t, t.TempDir(), Config{URL: stuck.URL, Timeout: metav1.Duration{Duration: time.Hour}}, Config{URL: fine.URL})
	s.Publish(Memory{}, []Event{event(Degraded, "first")})
	eventually(t, "a server that hangs", func() bool { return len(stuck.got()) == 1 })
	for i := range 200 {
		s.Publish(Memory{}, []Event{event(Refused, fmt.Sprint(i))})
	}
	s.Publish(Memory{}, []Event{event(Recovered, "last")})
	eventually(t, "the other server's notification", func() bool {
		got := fine.got()
		return len(got) > 0 && strings.Contains(got[len(got)-1].body, "last")
	})
	s.mutex.Lock()
	dropped := s.results[Dropped]
	s.mutex.Unlock()
	s.Notifier.mutex.Lock()
	waiting := s.targets[0].queue
	s.Notifier.mutex.Unlock()
	if len(waiting) != maxQueuedEvents || dropped == 0 {
		t.Fatalf("%d wait, %d were dropped", len(waiting), dropped)
	}
	if waiting[0].Kind != Degraded || waiting[maxQueuedEvents-1].Kind != Recovered || waiting[maxQueuedEvents-2].Message != "199" {
		t.Errorf("what waits is not the first of its kind and the newest: %v", waiting)
	}
	stopped := make(chan struct{})
	go func() { defer close(stopped); s.stop() }()
	eventually(t, "it stops", func() bool {
		select {
		case <-stopped:
			return true
		default:
			return false
		}
	})
	if n := len(stuck.got()); n != 1 {
		t.Errorf("%d requests to a server that hangs: somebody has waited for its hour", n)
	}
	stuck.Close()
	fine.Close()
	eventually(t, "no goroutine is left", func() bool { return runtime.NumGoroutine() <= before })
}

func TestRetryAfterIsRespected(t *testing.T) {
	busy := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusTooManyRequests)
	}
	cut := func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err == nil {
			_ = conn.Close()
		}
	}
	garbage := func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err == nil {
			fmt.Fprint(conn, "SSH-2.0-OpenSSH\r\n")
			_ = conn.Close()
		}
	}
	server := receive(t, code(503), cut, garbage, code(401), code(404), busy)
	s := serve(t, t.TempDir(), Config{URL: server.URL})
	s.Publish(Memory{}, []Event{event(RolledBack, "one"), event(Recovered, "two")})
	eventually(t, "both", func() bool { return s.result(Delivered) == 2 })
	got := server.got()
	if len(got) != 8 || s.result(Retried) != 6 || s.result(Dropped) != 0 {
		t.Fatalf("%d requests, results %v", len(got), s.results)
	}
	if waited := got[6].at.Sub(got[5].at); waited < 900*time.Millisecond {
		t.Errorf("after Retry-After: 1 it waited %s", waited)
	}
	if !strings.Contains(got[6].body, "one") || !strings.Contains(got[7].body, "two") {
		t.Error("they are out of order")
	}
	if n := strings.Count(s.log.String(), "level=warning"); n != 1 {
		t.Errorf("%d warnings of one outage:\n%s", n, s.log.String())
	}
}

func TestRejectedAndExpiredEventsAreDropped(t *testing.T) {
	server := receive(t, code(400), nil)
	s := serve(t, t.TempDir(), Config{URL: server.URL})
	s.Publish(Memory{}, []Event{event(RolledBack, "unreadable"), event(Recovered, "two")})
	eventually(t, "the second", func() bool { return s.result(Delivered) == 1 && s.result(Dropped) == 1 })
	s.stop()

	old := event(RolledBack, "old")
	old.Time = old.Time.Add(-maxEventAge - time.Minute)
	dir := t.TempDir()
	c := Config{URL: server.URL}
	before := storedState{APIVersion: APIVersion, Kind: fileKind, Memory: &Memory{}, Waiting: map[string][]Event{c.TargetID(): {old, event(Degraded, "new")}}}
	if err := durable.WriteJSON(filepath.Join(dir, fileName), before); err != nil {
		t.Fatal(err)
	}
	server.answers = append(server.answers, code(500))
	s = serve(t, dir, c)
	another := event(RolledBack, "another old one")
	another.Time = old.Time
	s.Publish(Memory{Stale: true}, []Event{another})
	eventually(t, "the new one", func() bool { return s.result(Delivered) >= 1 })
	s.stop()
	if s.result(Dropped) != 1 || !strings.Contains(s.log.String(), "dropping it") {
		t.Errorf("results %v\n%s", s.results, s.log.String())
	}
	for _, r := range server.got()[3:] {
		if strings.Contains(r.body, "old") {
			t.Error("an event of yesterday was told")
		}
	}
}

// Credentials and events are for the configured host only.
func TestCredentialsGoNowhereElse(t *testing.T) {
	other := receive(t)
	server := receive(t, func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, other.URL+"/there", http.StatusTemporaryRedirect)
	})
	stranger := httptest.NewTLSServer(other)
	t.Cleanup(stranger.Close)
	token := file(t, "token", "t0ken-of-some-length", 0o600)
	open := file(t, "open", "an-open-secret", 0o644)
	s := serve(t, t.TempDir(), Config{URL: server.URL + "/path-secret", BearerTokenFile: token}, Config{URL: stranger.URL + "/path-secret", BearerTokenFile: token},
		Config{URLFile: file(t, "url", "https://127.0.0.1:1/path-secret", 0o600)}, Config{URL: other.URL, SecretFile: open},
		Config{URLFile: file(t, "bad", "http://hooks.example.com/path-secret", 0o600)}, Config{URLFile: file(t, "worse", "https://u:path-secret@h\x00", 0o600)})
	s.Publish(Memory{}, []Event{event(RolledBack, "m")})
	eventually(t, "every target has failed", func() bool { return strings.Count(s.log.String(), "failed to deliver notification; will retry") == 6 })
	if n := len(other.got()); n != 0 {
		t.Errorf("%d requests to where nobody sent them", n)
	}
	log := s.log.String()
	for _, want := range []string{"307 Temporary Redirect: redirects are not followed", "certificate", "connection refused", "has mode 0644", "unencrypted"} {
		if !strings.Contains(log, want) {
			t.Errorf("%q is missing in\n%s", want, log)
		}
	}
	s.stop()
	state, err := os.ReadFile(filepath.Join(s.dir, fileName))
	if err != nil {
		t.Fatal(err)
	}
	for _, secret := range []string{"path-secret", "t0ken", "an-open-secret"} {
		if strings.Contains(log, secret) || strings.Contains(string(state), secret) {
			t.Errorf("%s is shown in\n%s\n%s", secret, log, state)
		}
	}
}

func TestAnAuthorityOfOnesOwn(t *testing.T) {
	server := &receiver{}
	server.Server = httptest.NewTLSServer(server)
	t.Cleanup(server.Close)
	ca := file(t, "ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})), 0o644)
	s := serve(t, t.TempDir(), Config{URL: server.URL, CAFile: ca})
	s.Publish(Memory{}, []Event{event(RolledBack, "m")})
	eventually(t, "a notification", func() bool { return s.result(Delivered) == 1 })

	other := file(t, "ca.crt", certtest.NewCA("other").CertificatePEM(), 0o644)
	for _, ca := range []string{other, file(t, "none", "nothing", 0o644), file(t, "open", "x", 0o666)} {
		s := serve(t, t.TempDir(), Config{URL: server.URL, CAFile: ca})
		s.Publish(Memory{}, []Event{event(RolledBack, "m")})
		eventually(t, "a try", func() bool { return s.result(Retried) > 0 })
	}
	if n := len(server.got()); n != 1 {
		t.Errorf("%d requests to a server that nobody vouches for", n-1)
	}
}

func TestTheEnvironmentsProxyIsUsed(t *testing.T) {
	asked := make(chan string, 10)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked <- r.Method + " " + r.Host
		w.WriteHeader(http.StatusForbidden)
	}))
	t.Cleanup(proxy.Close)
	t.Setenv("HTTPS_PROXY", strings.Replace(proxy.URL, "http://", "http://user:pr0xy-pass@", 1))
	s := serve(t, t.TempDir(), Config{URL: "https://hooks.example.com/x"})
	s.Publish(Memory{}, []Event{event(RolledBack, "m")})
	select {
	case got := <-asked:
		if got != "CONNECT hooks.example.com:443" {
			t.Errorf("the proxy was asked to %s", got)
		}
	case <-time.After(2 * time.Minute):
		t.Fatal("the proxy was not asked")
	}
	eventually(t, "it is said", func() bool { return strings.Contains(s.log.String(), "failed to deliver notification; will retry") })
	if strings.Contains(s.log.String(), "pr0xy-pass") {
		t.Errorf("the proxy's password is shown: %s", s.log.String())
	}
}

func TestAnEndlessAnswerIsNotRead(t *testing.T) {
	var sent atomic.Int64 // what the kernel holds, and what somebody has read
	server := receive(t, func(w http.ResponseWriter, r *http.Request) {
		for r.Context().Err() == nil {
			n, err := w.Write(make([]byte, 64<<10))
			if sent.Add(int64(n)); err != nil {
				return
			}
		}
	})
	s := serve(t, t.TempDir(), Config{URL: server.URL})
	s.Publish(Memory{}, []Event{event(RolledBack, "m")})
	eventually(t, "it has arrived", func() bool { return s.result(Delivered) == 1 })
	if sent.Load() > 32<<20 {
		t.Errorf("%d MiB of an answer were read", sent.Load()>>20)
	}
}
