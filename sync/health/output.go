package health

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/health/probe"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// Reasons for a rollback reach notifications, Events and Node annotations. A termination message or the output of a probe
// may quote a file that the Pod mounts: the API server prints a malformed encryption configuration with its keys, and
// terminationMessagePolicy: FallbackToLogsOnError copies that. Such output is therefore kept apart from the reason.

// maxOutputBytes limits the output that is kept.
const maxOutputBytes = 1000

// privateOutputError is an error together with program output that only root on this node may see.
type privateOutputError struct {
	error
	output string
}

func (e *privateOutputError) Unwrap() error { return e.error }

// withOutput adds a program's output to an error. The output becomes part of the message only if the Pod mounts no host
// paths, which include its Secrets.
func withOutput(err error, pod *corev1.Pod, output string) error {
	output = sanitize.TruncateMiddle(strings.TrimSpace(output), maxOutputBytes)
	switch {
	case output == "":
		return err
	case slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.HostPath != nil }):
		return &privateOutputError{error: err, output: output}
	default:
		return fmt.Errorf("%w: %s", err, output)
	}
}

// exitedError is a problem of a container that has exited, whose log may explain it.
type exitedError struct {
	error
	podUID    types.UID
	container string
}

func (e *exitedError) Unwrap() error { return e.error }

// addExitLog adds the end of a container's log to the result of a failed health check, if the last problem was an exit. Most
// Pods have no termination message, including kubeadm's. A log may quote anything, such as the environment, so it is private
// whatever the Pod mounts.
func (n *Node) addExitLog(ctx context.Context, result, problem error) error {
	unhealthy, isUnhealthy := errors.AsType[*UnhealthyError](result)
	exited, hasExited := errors.AsType[*exitedError](problem)
	if !isUnhealthy || !hasExited || unhealthy.Output != "" {
		return result
	}
	n.config.Heartbeat()
	containers, _ := n.client.LatestContainers(ctx, &criv1.ContainerFilter{ // The result stands without the log.
		State:         &criv1.ContainerStateValue{State: criv1.ContainerState_CONTAINER_EXITED},
		LabelSelector: map[string]string{kubelet.LabelPodUID: string(exited.podUID)},
	})
	if container := containers[exited.container]; container != nil {
		exit, _ := n.client.ContainerExit(ctx, container.Id)
		unhealthy.Output = kubelet.ExtractError(exit.Log)
	}
	return result
}

// withProbeOutput adds the output of a failed probe to its error.
func withProbeOutput(err error, pod *corev1.Pod) error {
	if failure, ok := errors.AsType[*probe.FailureError](err); ok {
		return withOutput(err, pod, failure.Output)
	}
	return err
}

// privateOutput returns the output that an error's message omits, or an empty string.
func privateOutput(err error) string {
	if private, ok := errors.AsType[*privateOutputError](err); ok {
		return private.output
	}
	return ""
}
