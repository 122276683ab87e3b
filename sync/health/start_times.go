package health

import (
	"context"
	"slices"
	"time"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
)

// ContainerStart identifies a container, and says when it was created.
type ContainerStart struct {
	ID   string
	Time time.Time
}

// StartTimes returns the oldest running container of each Pod, by file name. It omits Pods without a running container.
func (n *Node) StartTimes(ctx context.Context, manifests render.Manifests) (map[string]ContainerStart, error) {
	running, err := n.listRunningContainers(ctx, manifests)
	if err != nil {
		return nil, err
	}
	startTimes := map[string]ContainerStart{}
	for file, containers := range running {
		startTimes[file] = slices.MinFunc(containers, func(a, b ContainerStart) int { return a.Time.Compare(b.Time) })
	}
	return startTimes, nil
}

// ListContainerIDs returns the sorted IDs of all running containers of the given Pods.
func (n *Node) ListContainerIDs(ctx context.Context, manifests render.Manifests) (ids []string, err error) {
	running, err := n.listRunningContainers(ctx, manifests)
	for _, containers := range running {
		for _, container := range containers {
			ids = append(ids, container.ID)
		}
	}
	slices.Sort(ids)
	return ids, err
}

// listRunningContainers returns the running containers by file name. It omits Pods without any.
func (n *Node) listRunningContainers(ctx context.Context, manifests render.Manifests) (map[string][]ContainerStart, error) {
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return nil, err
	}
	running := map[string][]ContainerStart{}
	for _, manifest := range manifests {
		for _, sandbox := range n.filterSandboxes(manifest, sandboxes) {
			containers, err := n.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: sandbox.Id})
			if err != nil {
				return nil, err
			}
			for _, container := range containers {
				if container.State == criv1.ContainerState_CONTAINER_RUNNING {
					running[manifest.File] = append(running[manifest.File], ContainerStart{ID: container.Id, Time: time.Unix(0, container.CreatedAt)})
				}
			}
		}
	}
	return running, nil
}

// ProbeAPIServer reports whether the kubelet and the API server in a Pod pass /healthz, and when the latter has started. That
// path includes the KMS providers and etcd.
func (n *Node) ProbeAPIServer(ctx context.Context, installed render.Manifest) (startedAt time.Time, isHealthy bool) {
	n.config.Heartbeat()
	pods := render.Manifests{installed}
	starts, _ := n.StartTimes(ctx, pods) // An unknown container does not count as running.
	start, isRunning := starts[installed.File]
	return start.Time, isRunning && n.client.CheckHealthz(ctx) == nil && n.newProbeClient(pods).Get(ctx, "/healthz", nil) == nil
}

// IsContainerDown reports whether the runtime shows that a container of a Pod is not running. It returns false if that is
// unknown.
func (n *Node) IsContainerDown(ctx context.Context, manifest render.Manifest, container string) bool {
	n.config.Heartbeat()
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return false
	}
	for _, sandbox := range n.filterSandboxes(manifest, sandboxes) {
		containers, err := n.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: sandbox.Id})
		if err != nil {
			return false
		}
		// The state of a missing container is CONTAINER_CREATED.
		if state := containers[container].GetState(); state == criv1.ContainerState_CONTAINER_RUNNING ||
			state == criv1.ContainerState_CONTAINER_UNKNOWN {
			return false
		}
	}
	return true
}
