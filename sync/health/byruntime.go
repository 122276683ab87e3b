package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/types"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// runningByRuntime finds a Pod by what the container runtime has: one ready sandbox with the manifest's stamp, each of
// its containers running, and the declared probes passing when they are run from here.
func (n *Node) runningByRuntime(ctx context.Context, l *observer, manifest render.Manifest) (running, error) {
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return running{}, err
	}
	own := n.of(manifest, sandboxes)
	for _, sandbox := range own {
		if hosts(sandbox, manifest) {
			return n.sandboxRuns(ctx, l, manifest, sandbox)
		}
	}
	if len(own) == 0 {
		return running{}, fmt.Errorf("pod %s: the container runtime has no sandbox of it yet", manifest)
	}
	if err := l.initialising(); err != nil {
		return running{}, fmt.Errorf("pod %s: an earlier content of it still runs, and %w, so it ends no Pod; "+
			"if this lasts, restart the kubelet (systemctl restart kubelet): it then starts what is in place", manifest, err)
	}
	return running{}, fmt.Errorf("pod %s: an earlier content of it still runs", manifest)
}

// sandboxRuns checks all containers of a Pod, so that probing starts for each, and returns the first problem.
func (n *Node) sandboxRuns(ctx context.Context, l *observer, manifest render.Manifest, sandbox *criv1.PodSandbox) (running, error) {
	found := running{manifest: manifest, uid: types.UID(sandbox.Labels[kubelet.LabelPodUID])}
	containers, err := n.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: sandbox.Id})
	if err != nil {
		return found, err
	}
	for _, container := range containers {
		found.restarts += kubelet.RestartCount(container)
	}
	var unhealthy error
	for _, spec := range controlplane.LongRunning(manifest.Pod.Spec) {
		container := containers[spec.Name]
		if err := l.tracker.notUpdated(manifest, spec, container); err != nil {
			unhealthy = cmp.Or(unhealthy, fmt.Errorf("%w%s", err, n.withoutImage(ctx, manifest)))
			continue
		}
		count := kubelet.RestartCount(container)
		err := n.containerRuns(manifest, spec.Name, container, l.tracker.restarts(found.uid, spec.Name, count))
		if errors.As(err, new(*hopelessError)) {
			return found, err
		}
		if container == nil && unhealthy == nil {
			err = fmt.Errorf("%w%s", err, n.withoutImage(ctx, manifest))
		}
		if err == nil {
			err = l.prober.Ready(n.target(manifest, sandbox.Id, container, &spec))
			if err != nil {
				err = fmt.Errorf("pod %s, container %s is not ready: %w", manifest, spec.Name, err)
			}
		}
		unhealthy = cmp.Or(unhealthy, err)
	}
	return found, unhealthy
}

func (n *Node) containerRuns(manifest render.Manifest, name string, container *criv1.Container, restarts int) error {
	switch {
	case container == nil:
		return fmt.Errorf("pod %s: container %s is not created yet", manifest, name)
	case container.State == criv1.ContainerState_CONTAINER_RUNNING:
		return nil
	case container.State == criv1.ContainerState_CONTAINER_EXITED && restarts+1 >= n.limits.crashes:
		return &hopelessError{fmt.Errorf("pod %s, container %s crashes again and again (%d times)", manifest, name, restarts+1)}
	default:
		return fmt.Errorf("pod %s: container %s does not run (%s, %d restarts)", manifest, name, container.State, restarts)
	}
}
