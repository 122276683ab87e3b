package health

import (
	"context"
	"sync"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health/probe"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// observer is the state that one health check keeps between observations.
type observer struct {
	watch   *kubelet.PodWatch
	prober  *probe.Prober
	stuck   stuck
	tracker *restartTracker
	alive   func() // see Config.Alive

	rested       kubelet.Source // the weakest of this look
	apiServer    func() error   // nil if the node's API server is ready, or none is known; asked at most once in a look, as the next
	initialising func() error
}

func (n *Node) newObserver(ctx context.Context) *observer {
	return &observer{watch: n.client.WatchPods(ctx), prober: probe.New(ctx), tracker: &restartTracker{baseline: map[string]int32{}}, stuck: newStuck(time.Now()), alive: n.config.Alive}
}

// end stops what goes on in the background, and waits for it.
func (l *observer) end() {
	l.watch.Stop()
	l.prober.Stop()
}

func (l *observer) begin(ctx context.Context, n *Node, set render.Manifests) {
	l.rested = l.watch.Source()
	l.apiServer = sync.OnceValue(func() error { return apiServerReady(ctx, n.apiServerURL(set)) })
	l.initialising = sync.OnceValue(func() error {
		if l.watch.IsInitializing() {
			return n.waitsForSources(ErrInitialising)
		}
		return n.waitsForSources(n.initialising(l.apiServer()))
	})
}
