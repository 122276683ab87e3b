package health

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/kubelet"
)

// apiServerThat answers with a status that can be changed.
func apiServerThat(t *testing.T, status int32) (string, *atomic.Int32) {
	t.Helper()
	says := &atomic.Int32{}
	says.Store(status)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(int(says.Load())) }))
	t.Cleanup(server.Close)
	return server.URL, says
}

func TestAnOlderKubeletMayWaitForItsAPIServer(t *testing.T) {
	memory := filepath.Join(t.TempDir(), "kubelet.json")
	url, says := apiServerThat(t, http.StatusOK)
	node := func() *Node { return newTestNode(t, nil, &runtime{}, Config{APIServer: url, KubeletStateFile: memory}) }
	n := node()
	if err := n.CheckReachable(t.Context(), nil); err != nil {
		t.Errorf("its API server answers: %v", err)
	}
	says.Store(http.StatusInternalServerError)
	if err := n.CheckReachable(t.Context(), nil); !errors.Is(err, ErrKubeletInitializing) {
		t.Errorf("nobody has seen it reach its API server: %v", err)
	}
	says.Store(http.StatusOK)
	n.ObserveKubelet(t.Context(), nil)
	n.ObserveKubelet(t.Context(), nil)
	if _, err := os.Stat(memory); err == nil {
		t.Error("a moment proves it")
	}
	n.sources.contact.readySince = n.sources.contact.readySince.Add(-minAPIServerUptime)
	n.ObserveKubelet(t.Context(), nil)
	info, err := os.Stat(memory)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("%v, %v", info, err)
	}
	says.Store(http.StatusInternalServerError)
	if err := n.CheckReachable(t.Context(), nil); err != nil {
		t.Errorf("it has reached its API server before: %v", err)
	}

	n = node() // perch has been restarted
	if err := n.CheckReachable(t.Context(), nil); err != nil {
		t.Errorf("that is forgotten: %v", err)
	}
	n.ObserveKubelet(t.Context(), nil)
	if after, err := os.Stat(memory); err != nil || !after.ModTime().Equal(info.ModTime()) {
		t.Errorf("%v: what has not changed was written again", err)
	}

	n = node()
	n.sources.hasReachedAPIServer(kubelet.Process{}) // reads the file
	n.sources.contact.connected.StartTime--
	if err := n.CheckReachable(t.Context(), nil); !errors.Is(err, ErrKubeletInitializing) {
		t.Errorf("another kubelet has reached it, not this one: %v", err)
	}
}

func TestAKubeletWithoutAnAPIServerWaitsForNone(t *testing.T) {
	n := newTestNode(t, nil, &runtime{}, Config{})
	if err := n.CheckReachable(t.Context(), wanted(t, "")); err != nil {
		t.Error(err)
	}
	n.ObserveKubelet(t.Context(), wanted(t, ""))
	if n.sources.contact.candidate != (kubelet.Process{}) {
		t.Error("that nothing answered counts for it")
	}
}

func TestADamagedMemoryProvesNothing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kubelet.json")
	if err := os.WriteFile(path, []byte(`{"bootID": "x", "proven": tr`), 0o600); err != nil {
		t.Fatal(err)
	}
	n := newTestNode(t, nil, &runtime{}, Config{APIServer: "https://127.0.0.1:1", KubeletStateFile: path})
	if err := n.CheckReachable(t.Context(), nil); !errors.Is(err, ErrKubeletInitializing) {
		t.Error(err)
	}
}

// One notice a letter, twenty seconds apart: y the API server answers, n it does not, r it does but the kubelet has restarted.
func TestHowAKubeletIsProven(t *testing.T) {
	for _, c := range []struct {
		name, story string
		want        bool
	}{
		{"an API server that answers for a minute", "yyyy", true},
		{"for less", "yyy", false},
		{"that was away meanwhile", "yynyy", false},
		{"that answers for a minute after it was away", "ynyyyy", true},
		{"a kubelet that restarted meanwhile", "yyryy", false},
		{"that has been there for long after its restart", "yyryyy", true},
		{"an API server that never answers", "nnnnnn", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newNode(Config{})
			now, life := time.Now(), kubelet.Process{PID: 1}
			proven := false
			for _, letter := range c.story {
				if letter == 'r' {
					life.PID++
				}
				proven = n.sources.recordAPIServerProbe(life, letter != 'n', now)
				now = now.Add(20 * time.Second)
			}
			if proven != c.want {
				t.Errorf("proven %v", proven)
			}
		})
	}
}
