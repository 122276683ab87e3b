package simulator

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
)

// This file models what the clients of a cluster depend on. The Pod web holds the control-plane endpoint on any node, and each
// API server calls a fail-closed webhook.

// These behaviors leave a Pod healthy.
const (
	cannotHoldAddress = "standby"
	reachesNoWebhook  = "proxy"
)

// clientPaths holds the faults of the endpoint and of the webhook that no commit has caused.
type clientPaths struct {
	// lossInterval, if not zero, makes every such request of a node to the endpoint fail, as without hairpinning.
	lossInterval int
	// failureDuration is how long a failing request takes, up to its timeout.
	failureDuration time.Duration
	// authorizer is nil unless the API servers have an authorization webhook.
	authorizer *authorizer

	mutex                               sync.Mutex
	endpointDownUntil, webhookDownUntil time.Time
	// requests counts each node's requests to the endpoint.
	requests [3]int
}

func (p *clientPaths) breakUntil(deadline *time.Time, duration time.Duration) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	*deadline = time.Now().Add(duration)
}

func (p *clientPaths) isBroken(deadline *time.Time) bool {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	return time.Now().Before(*deadline)
}

func (p *clientPaths) losesRequest(n *simNode) bool {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	p.requests[n.index]++
	return p.lossInterval > 0 && p.requests[n.index]%p.lossInterval == 0
}

// runsWithout reports whether the node's Pod in a file is healthy, and does not have the given behavior.
func (n *simNode) runsWithout(file, behavior string) bool {
	manifest, _ := n.kubelet.RunningManifest(file)
	return n.kubelet.CheckHealth(file) == nil && !strings.HasSuffix(versionOf(manifest), ":"+behavior)
}

// hasAddressHolder reports whether any node can hold the endpoint.
func (w *world) hasAddressHolder() bool {
	for _, n := range w.nodes {
		if n.runsWithout("web.yaml", cannotHoldAddress) {
			return true
		}
	}
	return false
}

func (n *simNode) newProber() clusterchecks.Prober {
	if n.world.begin.clientPaths == nil {
		return clusterchecks.NoProber{}
	}
	return prober{node: n, clientPaths: n.world.begin.clientPaths}
}

// prober sends a node's requests over the clientPaths.
type prober struct {
	node *simNode
	*clientPaths
}

func (prober) FindEndpoint(context.Context, render.Manifests) (health.Endpoint, error) {
	return health.Endpoint{Endpoint: kubeapi.Endpoint{URL: "https://api.example.com:6443"}}, nil
}

func (p prober) CheckEndpoint(ctx context.Context, _ kubeapi.Endpoint) error {
	w := p.node.world
	if !p.losesRequest(p.node) && !p.isBroken(&p.endpointDownUntil) && w.hasAddressHolder() && w.answers() {
		return nil
	}
	wait.Sleep(ctx, p.node.takes(min(p.failureDuration, 3*time.Second)))
	return errors.New("no route to host")
}

// IsListening always succeeds, so that a commit that is mistaken for a move of etcd fails to converge.
func (prober) IsListening(context.Context, controlplane.Endpoint) bool { return true }

func (p prober) CheckAdmission(ctx context.Context, _ render.Manifests) error {
	return p.askAPIServer(ctx, p.node)
}

func (p prober) CheckPeerAdmission(ctx context.Context, _ render.Manifests) error {
	result := health.ErrAdmissionUnknown
	for _, other := range p.node.world.nodes {
		if other == p.node || other.kubelet.CheckHealth(apiServerFile) != nil {
			continue
		}
		if result = p.askAPIServer(ctx, other); result == nil {
			break
		}
	}
	return result
}

func (p prober) askAPIServer(ctx context.Context, n *simNode) error {
	if n.runsWithout(apiServerFile, reachesNoWebhook) && !p.isBroken(&p.webhookDownUntil) {
		return nil
	}
	wait.Sleep(ctx, p.node.takes(p.failureDuration))
	return errors.New("failed calling webhook")
}

func (prober) CheckKMS(context.Context, render.Manifests) error { return errors.ErrUnsupported }
