package gitsrc_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// short is the timeout of a fetch here: much longer than what comes before a server falls silent takes, on a busy machine too.
const short = 3 * time.Second

// resolvePath fails a test whose step has no end, where the step ends after something short.
func resolvePath(t *testing.T, do func()) {
	t.Helper()
	done := make(chan struct{})
	go func() { defer close(done); do() }()
	select {
	case <-done:
	case <-time.After(2 * time.Minute):
		t.Fatal("it has no end")
	}
}

func TestSlowServersEndWithinTheTimeout(t *testing.T) {
	silent := func(net.Conn) {}
	key, private := gittest.NewKey(t)
	auth := sshAuth(t, &gittest.SSHD{Addr: "127.0.0.1:1", ClientKey: private, HostKey: key.PublicKey()})
	none := access.Config{}
	cases := map[string]struct {
		scheme string
		serve  func(net.Conn)
		auth   access.Config
	}{
		"an HTTP server that says nothing":       {"http", silent, none},
		"a TLS server that says nothing":         {"https", silent, none},
		"an HTTP server that trickles headers":   {"http", gittest.Trickle("HTTP/1.1 200 OK\r\nX: yyyy"), none},
		"an HTTP server that trickles the refs":  {"http", trickleBody("200 OK"), none},
		"an HTTP server that trickles an error":  {"http", trickleBody("500 Oops"), none},
		"an SSH server that says nothing":        {"ssh", silent, auth},
		"an SSH server that trickles its banner": {"ssh", gittest.Trickle("SSH-2.0-x"), auth},
	}
	before := runtime.NumGoroutine()
	t.Run("all", func(t *testing.T) {
		var all sync.WaitGroup // all at once, since it is time that they take
		for name, tc := range cases {
			url := tc.scheme + "://" + gittest.Listen(t, tc.serve) + "/fleet.git"
			s, _ := source(t, url, func(c *gitsrc.Config) { c.Timeout = short; c.Auth = tc.auth })
			all.Go(func() {
				_, err := s.Fetch(context.Background(), gitsrc.Accepted{})
				if err == nil || !strings.Contains(err.Error(), "fetch "+url+" main: list refs:") {
					t.Errorf("%s: %v", name, err)
				}
			})
		}
		resolvePath(t, all.Wait)
	})
	testutil.AssertNoGoroutineLeak(t, before)
}

func trickleBody(status string) func(net.Conn) {
	return func(conn net.Conn) {
		_, _ = io.WriteString(conn, "HTTP/1.1 "+status+"\r\nContent-Type: application/x-git-upload-pack-advertisement\r\n\r\n")
		gittest.Trickle("001e# service=git-upload-pack\n0000ffff")(conn)
	}
}

func TestAPackThatTricklesEndsWithinTheTimeout(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	real := serve(t, r)
	before := runtime.NumGoroutine()
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if !asksForPack(req) {
			real.Config.Handler.ServeHTTP(w, req)
			return
		}
		w.Header().Set("Content-Type", "application/x-git-upload-pack-result")
		_, _ = io.WriteString(w, "000dpackfile\n")
		for req.Context().Err() == nil {
			_, _ = io.WriteString(w, "0006\x02.")
			w.(http.Flusher).Flush()
			time.Sleep(20 * time.Millisecond)
		}
	}))
	s, _ := source(t, slow.URL+"/fleet/.git", func(c *gitsrc.Config) { c.Timeout = short })
	var err error
	resolvePath(t, func() { _, err = s.Fetch(context.Background(), gitsrc.Accepted{}) })
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
	errorSays(t, err, "download: timed out after "+short.String())
	slow.Close()
	testutil.AssertNoGoroutineLeak(t, before)
}

func TestAStoppedFetchReturnsAtOnce(t *testing.T) {
	key, private := gittest.NewKey(t)
	auth := sshAuth(t, &gittest.SSHD{Addr: "127.0.0.1:1", ClientKey: private, HostKey: key.PublicKey()})
	for scheme, auth := range map[string]access.Config{"http": {}, "ssh": auth} {
		t.Run(scheme, func(t *testing.T) {
			s, _ := source(t, scheme+"://"+gittest.Listen(t, func(net.Conn) {})+"/x", func(c *gitsrc.Config) { c.Auth, c.Timeout = auth, time.Hour })
			ctx, cancel := context.WithCancel(context.Background())
			time.AfterFunc(100*time.Millisecond, cancel)
			var err error
			resolvePath(t, func() { _, err = s.Fetch(ctx, gitsrc.Accepted{}) })
			if !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		})
	}
	t.Run("local", func(t *testing.T) {
		r := gittest.New(t)
		r.Commit("a.yaml", "one\n")
		s, _ := source(t, r.Dir)
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		if _, err := s.Fetch(ctx, gitsrc.Accepted{}); !errors.Is(err, context.Canceled) {
			t.Errorf("a fetch with an ended context says %v", err)
		}
	})
}

func TestAFetchLeavesNoGoroutine(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	srv, d := serve(t, r), gittest.StartSSHD(t, 0)
	overHTTP, _ := source(t, srv.url())
	overSSH, _ := source(t, d.URL(r.Dir), func(c *gitsrc.Config) { c.Auth = sshAuth(t, d) })
	before := runtime.NumGoroutine()
	for range 3 {
		fetch(t, overHTTP)
		fetch(t, overSSH)
		r.Commit("a.yaml", noise(1))
	}
	overHTTP.Close()
	overSSH.Close()
	testutil.AssertNoGoroutineLeak(t, before)
}
