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

// defaultBaselineTimeout limits the health check that precedes a change.
const defaultBaselineTimeout = 5 * time.Second

// UnhealthyPods returns the reason for each unhealthy Pod, keyed by manifest file. It is used to record the node's
// health before a change. It waits up to 5 seconds and returns as soon as all Pods are healthy. An error means that the
// node could not be observed.
func (n *Node) UnhealthyPods(ctx context.Context, manifests render.Manifests) (map[string]string, error) {
	o := n.newObserver(ctx)
	defer o.stop()
	o.prober.FastMode = true
	waitCtx, cancel := context.WithTimeout(ctx, n.limits.baselineTimeout)
	defer cancel()
	var last map[string]string
	for {
		unhealthy, err := n.findUnhealthyPods(ctx, o, manifests)
		if err == nil {
			last = unhealthy
		}
		allHealthy := err == nil && len(unhealthy) == 0
		if allHealthy || !o.watch.WaitForChange(waitCtx) {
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

// findUnhealthyPods checks each Pod once. If a Pod cannot be observed, it returns an error instead of reporting the Pod
// as unhealthy.
func (n *Node) findUnhealthyPods(ctx context.Context, o *observer, manifests render.Manifests) (map[string]string, error) {
	o.heartbeat()
	if err := n.client.CheckHealthz(ctx); err != nil {
		return nil, err
	}
	o.beginObservation(ctx, n, manifests)
	defer func() { n.recordEvidence(o.weakestSource) }()
	unhealthy := map[string]string{}
	var healthy []runningPod
	for _, manifest := range manifests {
		switch pod, err := n.checkPod(ctx, o, manifest); {
		case errors.As(err, new(*kubelet.UnavailableError)):
			return nil, err
		case err != nil:
			unhealthy[manifest.File] = err.Error()
		default:
			healthy = append(healthy, pod)
		}
	}
	if err := o.watch.ShutdownError(); err != nil {
		return nil, err
	}
	o.heartbeat()
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return nil, err
	}
	for _, pod := range healthy {
		if err := n.checkSandboxAndAPIServer(o, pod, sandboxes); err != nil {
			unhealthy[pod.manifest.File] = err.Error()
		}
	}
	return unhealthy, nil
}

// checkSandboxAndAPIServer returns an error if an otherwise healthy Pod has additional sandboxes, or if it runs an API
// server that is not ready.
func (n *Node) checkSandboxAndAPIServer(o *observer, pod runningPod, sandboxes []*criv1.PodSandbox) error {
	if err := n.checkSingleSandbox(pod, sandboxes); err != nil {
		return err
	}
	if controlplane.HasComponent(pod.manifest.Pod, controlplane.APIServer) {
		return o.checkAPIServer()
	}
	return nil
}
