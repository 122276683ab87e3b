package kubelet

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// ListReadySandboxes lists the sandboxes that are ready, which the kubelet would call running.
func (c *Client) ListReadySandboxes(ctx context.Context) ([]*criv1.PodSandbox, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	response, err := criv1.NewRuntimeServiceClient(c.cri).ListPodSandbox(ctx, &criv1.ListPodSandboxRequest{
		Filter: &criv1.PodSandboxFilter{State: &criv1.PodSandboxStateValue{State: criv1.PodSandboxState_SANDBOX_READY}},
	})
	if err != nil {
		return nil, &UnavailableError{Err: fmt.Errorf("the container runtime does not answer at %s: %w", c.config.CRI, err)}
	}
	return response.GetItems(), nil
}

// ListAllSandboxes returns the sandboxes in any state.
func (c *Client) ListAllSandboxes(ctx context.Context) ([]*criv1.PodSandbox, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	response, err := criv1.NewRuntimeServiceClient(c.cri).ListPodSandbox(ctx, &criv1.ListPodSandboxRequest{})
	return response.GetItems(), err
}

// LatestContainers returns the containers of a sandbox or a Pod by name, of each the one created last.
func (c *Client) LatestContainers(ctx context.Context, of *criv1.ContainerFilter) (map[string]*criv1.Container, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	response, err := criv1.NewRuntimeServiceClient(c.cri).ListContainers(ctx, &criv1.ListContainersRequest{Filter: of})
	if err != nil {
		return nil, &UnavailableError{Err: fmt.Errorf("the container runtime does not answer at %s: %w", c.config.CRI, err)}
	}
	newest := map[string]*criv1.Container{}
	for _, container := range response.GetContainers() {
		name := container.Labels[LabelContainerName]
		if old := newest[name]; old == nil || old.CreatedAt < container.CreatedAt {
			newest[name] = container
		}
	}
	return newest, nil
}

// RestartCount is what the kubelet has written on a container; 0 where there is none yet.
func RestartCount(container *criv1.Container) int32 {
	count, _ := strconv.ParseInt(container.GetAnnotations()[AnnotationRestartCount], 10, 32)
	return int32(count)
}

// ContainerMounts returns the mounts of a container, or none if the container no longer exists.
func (c *Client) ContainerMounts(ctx context.Context, containerID string) ([]*criv1.Mount, error) {
	response, err := criv1.NewRuntimeServiceClient(c.cri).ContainerStatus(ctx, &criv1.ContainerStatusRequest{ContainerId: containerID})
	if status.Code(err) == codes.NotFound {
		return nil, nil
	}
	return response.GetStatus().GetMounts(), err
}

// HasImage reports whether an image is present on the node.
func (c *Client) HasImage(ctx context.Context, image string) (bool, error) {
	response, err := criv1.NewImageServiceClient(c.cri).ImageStatus(ctx, &criv1.ImageStatusRequest{Image: &criv1.ImageSpec{Image: image}})
	return response.GetImage().GetId() != "", err
}

// KillContainer stops a container without a grace period.
func (c *Client) KillContainer(ctx context.Context, containerID string) error {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	_, err := criv1.NewRuntimeServiceClient(c.cri).StopContainer(ctx, &criv1.StopContainerRequest{ContainerId: containerID})
	return err
}

// StopSandboxTimeout limits a request to stop a sandbox.
const StopSandboxTimeout = 30 * time.Second

func (c *Client) StopSandbox(ctx context.Context, sandbox string) error {
	ctx, cancel := context.WithTimeout(ctx, StopSandboxTimeout)
	defer cancel()
	_, err := criv1.NewRuntimeServiceClient(c.cri).StopPodSandbox(ctx, &criv1.StopPodSandboxRequest{PodSandboxId: sandbox})
	return err
}

// RemoveExitedContainers removes the exited containers of all matching sandboxes. It ignores errors, so callers must
// be prepared to call it again.
func (c *Client) RemoveExitedContainers(ctx context.Context, matches func(*criv1.PodSandbox) bool) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	runtime := criv1.NewRuntimeServiceClient(c.cri)
	answer, _ := runtime.ListPodSandbox(ctx, &criv1.ListPodSandboxRequest{}) //nolint:errcheck // the next look tries again
	for _, sandbox := range answer.GetItems() {
		if !matches(sandbox) {
			continue
		}
		containers, _ := runtime.ListContainers(ctx, &criv1.ListContainersRequest{Filter: &criv1.ContainerFilter{PodSandboxId: sandbox.Id}}) //nolint:errcheck // likewise
		for _, container := range containers.GetContainers() {
			if container.State == criv1.ContainerState_CONTAINER_EXITED {
				runtime.RemoveContainer(ctx, &criv1.RemoveContainerRequest{ContainerId: container.Id}) //nolint:errcheck // likewise
			}
		}
	}
}

// SandboxIP returns the IP address of a sandbox.
func (c *Client) SandboxIP(ctx context.Context, sandbox string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	response, err := criv1.NewRuntimeServiceClient(c.cri).PodSandboxStatus(ctx, &criv1.PodSandboxStatusRequest{PodSandboxId: sandbox})
	if err != nil {
		return "", fmt.Errorf("ask the container runtime for the Pod's address: %w", err)
	}
	ip := response.GetStatus().GetNetwork().GetIp()
	if ip == "" {
		return "", errors.New("the container runtime has no address for the Pod")
	}
	return ip, nil
}

// execMargin is what the runtime may take to stop a command whose time is over.
const execMargin = 2 * time.Second

func (c *Client) Exec(ctx context.Context, container string, command []string, timeout time.Duration) (int32, string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout+execMargin)
	defer cancel()
	response, err := criv1.NewRuntimeServiceClient(c.cri).ExecSync(ctx, &criv1.ExecSyncRequest{
		ContainerId: container, Cmd: command, Timeout: int64(timeout / time.Second),
	})
	if status.Code(err) == codes.DeadlineExceeded {
		return 0, "", context.DeadlineExceeded
	}
	if err != nil {
		return 0, "", fmt.Errorf("have the container runtime run a command: %w", err)
	}
	return response.GetExitCode(), string(response.GetStdout()) + string(response.GetStderr()), nil
}
