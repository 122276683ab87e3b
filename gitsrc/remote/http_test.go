package remote_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/gitsrc/remote"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func TestARedirectIsFollowedOnceAndRemembered(t *testing.T) {
	r := gittest.New(t)
	want := commit(r, "a.yaml", "one\n")
	for _, version := range []int{2, 0} {
		moved := http.StripPrefix("/moved/here", r.Backend(version))
		there, thereSeen := serve(t, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if _, _, has := req.BasicAuth(); has && req.Method == http.MethodPost {
				t.Error("the user and password of a redirect are used later")
			}
			moved.ServeHTTP(w, req)
		}))
		posts := 0
		here, hereSeen := serve(t, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if req.Method == http.MethodPost {
				posts++
			}
			target := strings.Replace(there, "://", "://ada:hunter2@", 1) // which must not become ours
			http.Redirect(w, req, target+"/moved/here/fleet/.git"+strings.TrimPrefix(req.URL.String(), "/old.git"), http.StatusMovedPermanently)
		}))
		s := client(t, here+"/old.git")
		for range 3 {
			list(t, s, "refs/heads/")
		}
		if _, err := fetchPack(s, want); err != nil {
			t.Fatal(err)
		}
		if n, want := hereSeen.requests.Load(), map[int]int64{2: 1, 0: 3}[version]; n != want || posts != 0 {
			t.Errorf("version %d: the old place was asked %d times, want %d; it got %d posts", version, n, want, posts)
		}
		if version == 2 && thereSeen.requests.Load() != 1+3+1 {
			t.Errorf("the new place was asked %d times", thereSeen.requests.Load())
		}
		remote.Age(s, 11*time.Minute)
		before := hereSeen.requests.Load()
		list(t, s, "refs/heads/")
		if n := hereSeen.requests.Load() - before; n != 1 {
			t.Errorf("version %d: later the old place was asked %d times, want once", version, n)
		}
	}
}

func TestARedirectOfAPostIsNotFollowed(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	good := r.Backend(2)
	other, seen := serve(t, answers(200, nil, ""))
	for _, code := range []int{301, 302, 303, 307, 308} {
		url, _ := serve(t, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if req.Method == http.MethodPost {
				http.Redirect(w, req, other, code)
				return
			}
			good.ServeHTTP(w, req)
		}))
		_, err := client(t, url+"/fleet/.git").Refs(context.Background(), "refs/heads/")
		errorSays(t, err, "redirect that was not followed", "check source.url")
	}
	if n := seen.requests.Load(); n != 0 {
		t.Errorf("the other place got %d requests", n)
	}
}

func TestARedirectOutOfEncryptionIsRefused(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	plain, seen := serve(t, r.Backend(2))
	secure := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		http.Redirect(w, req, plain+"/fleet/.git"+req.URL.String(), http.StatusFound)
	}))
	defer secure.Close()
	c := secure.Client() // which knows the server's certificate, and follows every redirect
	s := client(t, secure.URL, func(o *remote.Options) {
		o.HTTP = func(context.Context) (*http.Client, error) { return c, nil }
	})
	_, err := s.Refs(context.Background(), "refs/heads/")
	errorSays(t, err, "unencrypted URL")
	if n := seen.requests.Load(); n > 1 {
		t.Errorf("the unencrypted server got %d requests", n)
	}
}

func TestOtherWebServersAreNamed(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	r.Git("update-server-info")
	advertisement := "application/x-git-upload-pack-advertisement"
	header := func(kv ...string) map[string]string {
		m := map[string]string{}
		for i := 0; i < len(kv); i += 2 {
			m[kv[i]] = kv[i+1]
		}
		return m
	}
	login := http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path != "/login" {
			http.Redirect(w, req, "/login?then=x", http.StatusFound)
			return
		}
		w.Header().Set("Content-Type", advertisement)
	})
	for name, tc := range map[string]struct {
		handler http.Handler
		says    []string
	}{
		"a web page":                 {answers(200, header("Content-Type", "text/html; charset=utf-8"), "<html>Hello"), []string{"not a Git server: response has content type text/html"}},
		"plain files":                {http.FileServer(http.Dir(filepath.Join(r.Dir, ".git"))), []string{"not a Git server: response has content type \"text/plain", "git http-backend"}},
		"no type":                    {answers(200, header("Content-Type", ""), "001e"), []string{"not a Git server"}},
		"the type of another answer": {answers(200, header("Content-Type", "application/x-git-upload-pack-result"), "0000"), []string{"not a Git server"}},
		"a compressed answer":        {answers(200, header("Content-Type", advertisement, "Content-Encoding", "gzip"), "x"), []string{"compressed response"}},
		"a redirect to a login page": {login, []string{"redirected to a page", "check source.url"}},
		"the type and nothing":       {answers(200, header("Content-Type", advertisement), ""), []string{"closed the connection before the response was complete"}},
		"the type and a page":        {answers(200, header("Content-Type", advertisement), "<html>"), []string{"invalid Git protocol response", `"<htm"`}},
		"an ERR line":                {answers(200, header("Content-Type", advertisement), pkt("ERR \x1b[31mgo away\nplease")), []string{"remote error: [31mgo away please"}},
	} {
		t.Run(name, func(t *testing.T) {
			url, _ := serve(t, tc.handler)
			_, err := client(t, url).Refs(context.Background(), "refs/heads/")
			errorSays(t, err, tc.says...)
			if strings.ContainsAny(err.Error(), "\x1b\n") {
				t.Errorf("the error holds control characters: %q", err)
			}
		})
	}
}

func TestAConnectionThatDiedBetweenPollsIsReplaced(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	s := httptest.NewServer(r.Backend(2))
	defer s.Close()
	c := client(t, s.URL+"/fleet/.git")
	for range 3 {
		list(t, c, "refs/heads/")
		s.CloseClientConnections()
	}
}

// A firewall or a server that restarts resets a connection as the next question comes in it. A fetch is asked once more then.
func TestAConnectionThatIsResetByAQuestionIsReplaced(t *testing.T) {
	r := gittest.New(t)
	want := commit(r, "a.yaml", "one\n")
	good := r.Backend(2)
	resets := 0
	url, _ := serve(t, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		question, _ := io.ReadAll(req.Body)
		if bytes.Contains(question, []byte("command=fetch")) && resets == 0 {
			resets++
			conn, _, err := w.(http.Hijacker).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			_ = conn.(gittest.CountedConn).Conn.(*net.TCPConn).SetLinger(0)
			_ = conn.Close()
			return
		}
		req.Body = io.NopCloser(bytes.NewReader(question))
		good.ServeHTTP(w, req)
	}))
	s := client(t, url+"/fleet/.git")
	list(t, s, "refs/heads/")
	if _, err := fetchPack(s, want); err != nil || resets != 1 {
		t.Errorf("after %d resets: %v", resets, err)
	}
}

func TestAConnectionIsKeptAlsoIfTheEndOfAnAnswerComesLate(t *testing.T) {
	said := says(greeting2, listOfOne, "", hangsUp)
	url, seen := serve(t, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		said.ServeHTTP(w, req)
		time.Sleep(20 * time.Millisecond)
	}))
	s := client(t, url)
	for range 3 {
		list(t, s, "refs/heads/")
	}
	if n := seen.Connections(); n != 1 {
		t.Errorf("%d connections were made", n)
	}
}

func TestWithoutACredentialNothingIsSent(t *testing.T) {
	locked := errors.New("the file is locked")
	s := client(t, "http://127.0.0.1:1/x", func(o *remote.Options) {
		o.HTTP = func(context.Context) (*http.Client, error) { return nil, locked }
	})
	if _, err := s.Refs(context.Background(), ""); !errors.Is(err, locked) {
		t.Errorf("the error is %v", err)
	}
	if _, err := client(t, "http://127.0.0.1:1/x").Refs(context.Background(), ""); err == nil || strings.Contains(err.Error(), "http://") {
		t.Errorf("a server that is not there: %v", err)
	}
}
