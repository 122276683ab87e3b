package health

import (
	"context"
	"sync"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health/probe"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// observer holds the state of one health check between observations.
type observer struct {
	watch   *kubelet.PodWatch
	prober  *probe.Prober
	stuck   stuckTracker
	tracker *restartTracker
	lockout lockoutTracker
	early   *EarlyProbes
	// heartbeat feeds the watchdog; see Config.Heartbeat.
	heartbeat func()

	// weakestSource is the least reliable source used in the current observation.
	weakestSource kubelet.Source
	// healthy holds the healthy Pods of the current observation.
	healthy render.Manifests
	// unreported holds those of the healthy Pods that only their early probes show to be healthy.
	unreported []unreportedPod
	// startupAllowance is the longest time that a startup probe or the kubelet's backoff gives a component in the current observation.
	startupAllowance time.Duration
	// ignoresBackoff is true in a check with its own timeout, such as a step of a rollback, which must not delay the later steps.
	ignoresBackoff bool
	// checkAPIServer returns an error if the node's API server is known and not ready. The result is cached for the
	// current observation.
	checkAPIServer func() error
	// checkInitialized returns an error if the kubelet may still be initializing. The result is cached for the current
	// observation.
	checkInitialized func() error
}

func (n *Node) newObserver(ctx context.Context) *observer {
	return n.newObserverWith(n.client.WatchPods(ctx), probe.New(ctx))
}

func (n *Node) newObserverWith(watch *kubelet.PodWatch, prober *probe.Prober) *observer {
	return &observer{
		watch:     watch,
		prober:    prober,
		stuck:     newStuckTracker(time.Now()),
		tracker:   &restartTracker{baseline: map[string]int32{}},
		heartbeat: n.config.Heartbeat,
	}
}

// stop stops the watch and the probes, and waits for them to exit.
func (o *observer) stop() {
	o.watch.Stop()
	o.prober.Stop()
}

// beginObservation resets the state that applies to a single observation.
func (o *observer) beginObservation(ctx context.Context, n *Node, manifests render.Manifests) {
	o.healthy = nil
	o.unreported = nil
	o.startupAllowance = 0
	o.weakestSource = o.watch.Source()
	o.checkAPIServer = sync.OnceValue(func() error { return checkAPIServerReady(ctx, n.apiServerURL(manifests)) })
	o.checkInitialized = sync.OnceValue(func() error {
		if o.watch.IsInitializing() {
			return n.addStaticPodURLHint(ErrKubeletInitializing)
		}
		if o.watch.Source() == kubelet.SourcePodsAPI && n.sources.canReportInitializing(ctx) {
			return nil
		}
		sandboxes, _ := n.client.ListReadySandboxes(ctx) // The sandboxes are optional evidence.
		return n.addStaticPodURLHint(n.sources.checkInitialized(ctx, manifests, nil, sandboxes))
	})
}
