package cluster

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"time"
)

// apiServer answers with its name, and is ready or not.
type apiServer struct {
	*httptest.Server
	ready atomic.Bool
}

func startAPIServer(t *testing.T, name string) *apiServer {
	t.Helper()
	a := &apiServer{}
	a.ready.Store(true)
	a.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" && !a.ready.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
		io.WriteString(w, name) //nolint:errcheck // the client looks
	}))
	t.Cleanup(a.Close)
	return a
}

func TestTheBalancerPassesOnToWhoIsReady(t *testing.T) {
	one, two := startAPIServer(t, "one"), startAPIServer(t, "two")
	b, err := startBalancer("127.0.0.1:0", []string{one.Listener.Addr().String(), two.Listener.Addr().String()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.stop)
	url := "https://" + b.listener.Addr().String()
	await(t, func() bool { return len(b.Ready()) == 2 })
	if got := ask(t, url, 6); !slices.Contains(got, "one") || !slices.Contains(got, "two") {
		t.Errorf("with both ready, answers are of %v", got)
	}
	kept := insecure(false)
	first := answer(t, kept, url)
	gone, stays := one, "two"
	if first == "two" {
		gone, stays = two, "one"
	}
	gone.ready.Store(false)
	await(t, func() bool { return len(b.Ready()) == 1 })
	for range 3 {
		if got := answer(t, kept, url); got != stays {
			t.Errorf("a client that keeps its connection is answered by %s, which is not ready", got)
		}
	}
	if got := ask(t, url, 6); slices.Contains(got, first) {
		t.Errorf("answers are of %v, %s is not ready", got, first)
	}
}

func insecure(oneShot bool) *http.Client {
	return &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: oneShot, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
}

func ask(t *testing.T, url string, times int) []string {
	t.Helper()
	var said []string
	for range times {
		said = append(said, answer(t, insecure(true), url))
	}
	return said
}

func answer(t *testing.T, client *http.Client, url string) string {
	t.Helper()
	response, err := client.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	said, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(said)
}

func await(t *testing.T, is func() bool) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); !is(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("not within 20 s")
		}
	}
}
