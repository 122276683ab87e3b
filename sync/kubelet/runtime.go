package kubelet

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// ListReadySandboxes returns the sandboxes in the ready state, which the kubelet considers running.
func (c *Client) ListReadySandboxes(ctx context.Context) ([]*criv1.PodSandbox, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	response, err := criv1.NewRuntimeServiceClient(c.cri).ListPodSandbox(ctx, &criv1.ListPodSandboxRequest{
		Filter: &criv1.PodSandboxFilter{State: &criv1.PodSandboxStateValue{State: criv1.PodSandboxState_SANDBOX_READY}},
	})
	if err != nil {
		return nil, &UnavailableError{Err: fmt.Errorf("the container runtime is unreachable at %s: %w", c.config.CRI, err)}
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

// LatestContainers returns the most recently created container of each name among those that match the filter.
func (c *Client) LatestContainers(ctx context.Context, filter *criv1.ContainerFilter) (map[string]*criv1.Container, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	response, err := criv1.NewRuntimeServiceClient(c.cri).ListContainers(ctx, &criv1.ListContainersRequest{Filter: filter})
	if err != nil {
		return nil, &UnavailableError{Err: fmt.Errorf("the container runtime is unreachable at %s: %w", c.config.CRI, err)}
	}
	latest := map[string]*criv1.Container{}
	for _, container := range response.GetContainers() {
		name := container.Labels[LabelContainerName]
		if old := latest[name]; old == nil || old.CreatedAt < container.CreatedAt {
			latest[name] = container
		}
	}
	return latest, nil
}

// RestartCount returns the restart count that the kubelet recorded on a container, or 0 if the container is nil.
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

// StopSandbox stops a sandbox and its containers.
func (c *Client) StopSandbox(ctx context.Context, sandboxID string) error {
	ctx, cancel := context.WithTimeout(ctx, StopSandboxTimeout)
	defer cancel()
	_, err := criv1.NewRuntimeServiceClient(c.cri).StopPodSandbox(ctx, &criv1.StopPodSandboxRequest{PodSandboxId: sandboxID})
	return err
}

// RemoveExitedContainers removes the exited containers of all matching sandboxes. It ignores errors, so callers must
// be prepared to call it again.
func (c *Client) RemoveExitedContainers(ctx context.Context, matches func(*criv1.PodSandbox) bool) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	runtime := criv1.NewRuntimeServiceClient(c.cri)
	sandboxes, _ := runtime.ListPodSandbox(ctx, &criv1.ListPodSandboxRequest{}) //nolint:errcheck // The caller retries.
	for _, sandbox := range sandboxes.GetItems() {
		if !matches(sandbox) {
			continue
		}
		containers, _ := runtime.ListContainers(ctx, &criv1.ListContainersRequest{Filter: &criv1.ContainerFilter{PodSandboxId: sandbox.Id}}) //nolint:errcheck // The caller retries.
		for _, container := range containers.GetContainers() {
			if container.State == criv1.ContainerState_CONTAINER_EXITED {
				runtime.RemoveContainer(ctx, &criv1.RemoveContainerRequest{ContainerId: container.Id}) //nolint:errcheck // The caller retries.
			}
		}
	}
}

// SandboxIP returns the IP address of a sandbox.
func (c *Client) SandboxIP(ctx context.Context, sandboxID string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	response, err := criv1.NewRuntimeServiceClient(c.cri).PodSandboxStatus(ctx, &criv1.PodSandboxStatusRequest{PodSandboxId: sandboxID})
	if err != nil {
		return "", fmt.Errorf("get the Pod's IP address from the container runtime: %w", err)
	}
	ip := response.GetStatus().GetNetwork().GetIp()
	if ip == "" {
		return "", errors.New("the container runtime reported no IP address for the Pod")
	}
	return ip, nil
}

// execGracePeriod is the time allowed for the runtime to kill a command that has timed out.
const execGracePeriod = 2 * time.Second

// Exec runs a command in a container and returns its exit code and combined output. It returns context.DeadlineExceeded
// if the command times out.
func (c *Client) Exec(ctx context.Context, containerID string, command []string, timeout time.Duration) (int32, string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout+execGracePeriod)
	defer cancel()
	response, err := criv1.NewRuntimeServiceClient(c.cri).ExecSync(ctx, &criv1.ExecSyncRequest{
		ContainerId: containerID, Cmd: command, Timeout: int64(timeout / time.Second),
	})
	if status.Code(err) == codes.DeadlineExceeded {
		return 0, "", context.DeadlineExceeded
	}
	if err != nil {
		return 0, "", fmt.Errorf("execute command in container: %w", err)
	}
	return response.GetExitCode(), string(response.GetStdout()) + string(response.GetStderr()), nil
}

// ListRuntimeDirs returns the directories in which the runtime creates files for each Pod, as far as it tells. The CRI has no
// field for the volatile state, which containerd and CRI-O keep below /run, beside their sockets.
func (c *Client) ListRuntimeDirs(ctx context.Context) []string {
	dirs := []string{filepath.Dir(strings.TrimPrefix(c.config.CRI, "unix://"))}
	info, _ := criv1.NewImageServiceClient(c.cri).ImageFsInfo(ctx, &criv1.ImageFsInfoRequest{}) // The health check reports the error.
	for _, usage := range slices.Concat(info.GetImageFilesystems(), info.GetContainerFilesystems()) {
		dirs = append(dirs, usage.GetFsId().GetMountpoint())
	}
	return dirs
}
