package health

import (
	"context"
	"errors"
	"time"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// unhealthyTime is how long a node is looked at before a change.
const unhealthyTime = 5 * time.Second

// UnhealthyPods returns what is wrong with a node before a change: by manifest file why that Pod is unhealthy, empty if all are. It
// looks for up to 5 s, and returns as soon as all are healthy. An error says that nothing could be learnt.
func (n *Node) UnhealthyPods(ctx context.Context, set render.Manifests) (map[string]string, error) {
	l := n.newObserver(ctx)
	defer l.end()
	l.prober.Hasty = true
	looking, over := context.WithTimeout(ctx, n.limits.unhealthy)
	defer over()
	var last map[string]string
	for {
		unhealthy, err := n.unhealthyNow(ctx, l, set)
		if err == nil {
			last = unhealthy
		}
		if err == nil && len(unhealthy) == 0 || !l.watch.WaitForChange(looking) {
			switch {
			case ctx.Err() != nil:
				return nil, context.Cause(ctx)
			case last != nil:
				return last, nil
			}
			return nil, err
		}
	}
}

// unhealthyNow takes one look. A Pod that cannot be seen does not count as unhealthy.
func (n *Node) unhealthyNow(ctx context.Context, l *observer, set render.Manifests) (map[string]string, error) {
	l.alive()
	if err := n.client.CheckHealthz(ctx); err != nil {
		return nil, err
	}
	l.begin(ctx, n, set)
	defer func() { n.restsOn(l.rested) }()
	unhealthy := map[string]string{}
	var healthy []running
	for _, manifest := range set {
		switch pod, err := n.runs(ctx, l, manifest); {
		case errors.As(err, new(*kubelet.UnavailableError)):
			return nil, err
		case err != nil:
			unhealthy[manifest.File] = err.Error()
		default:
			healthy = append(healthy, pod)
		}
	}
	if err := l.watch.ShutdownError(); err != nil {
		return nil, err
	}
	l.alive()
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return nil, err
	}
	for _, pod := range healthy {
		if err := n.wholly(l, pod, sandboxes); err != nil {
			unhealthy[pod.manifest.File] = err.Error()
		}
	}
	return unhealthy, nil
}

// wholly returns nil if a healthy Pod has no other sandbox and, if it is an API server, that is ready.
func (n *Node) wholly(l *observer, pod running, sandboxes []*criv1.PodSandbox) error {
	if err := n.alone(pod, sandboxes); err != nil {
		return err
	}
	if controlplane.Runs(pod.manifest.Pod, controlplane.APIServer) {
		return l.apiServer()
	}
	return nil
}
