//go:build e2efleet

package multinode

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/cluster"
)

// withoutKubeconfig pushes a flag of the API server to agents that have the default configuration, and so take no rollout slots. The balancer has to keep
// two of its three backends throughout.
func (w *world) withoutKubeconfig(t *testing.T) {
	ctx := limit(t, 15*time.Minute)
	for _, m := range w.Nodes {
		w.stopAgent(m)
		config, err := m.Configure(cluster.AgentConfiguration{Source: w.git.URL})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.StartAgent(config); err != nil {
			t.Fatal(err)
		}
	}
	w.await(2*time.Minute, "the balancer has three backends", func() bool { return len(w.Balancer.Ready()) == 3 })

	observers := w.Observe()
	fewestBackends := w.watchBackends()
	w.git.AddFlag("kube-apiserver", "--min-request-timeout=1799")
	w.commit = w.git.Push("another flag for the API server")
	w.awaitAll(w.commit, 8*time.Minute)
	if fewest := fewestBackends(); fewest < 2 {
		t.Errorf("the balancer had %d backends at the worst, want at least 2", fewest)
	}
	observers.Stop(t)

	for _, m := range w.Nodes {
		if !strings.Contains(w.agentLog(m), "has no coordination") {
			t.Errorf("the agent of %s does not warn that it has no coordination", m.Name)
		}
		w.stopAgent(m)
		w.startAgent(ctx, m, cluster.Balanced, "")
	}
}

func (w *world) stopAgent(m *cluster.Member) {
	w.t.Helper()
	if err := m.Agent().Stop(); err != nil {
		w.t.Fatal(err)
	}
}

// watchBackends counts the balancer's ready backends until the returned function is called, which returns the lowest count.
func (w *world) watchBackends() func() int {
	fewest := len(w.Nodes)
	done := make(chan struct{})
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(50 * time.Millisecond):
				fewest = min(fewest, len(w.Balancer.Ready()))
			}
		}
	})
	stop := sync.OnceValue(func() int {
		close(done)
		watcher.Wait()
		return fewest
	})
	w.t.Cleanup(func() { stop() })
	return stop
}
