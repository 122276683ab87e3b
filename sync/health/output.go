package health

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health/probe"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// Reasons for a rollback reach notifications, Events and Node annotations. A termination message or the output of a probe
// may quote a file that the Pod mounts: the API server prints a malformed encryption configuration with its keys, and
// terminationMessagePolicy: FallbackToLogsOnError copies that. Such output is therefore kept apart from the reason.

// maxOutputBytes limits the output that is kept.
const maxOutputBytes = 1000

// privateOutputError is an error together with program output that only the node's status may show.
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
	unhealthy.Output = n.readExitLog(ctx, exited)
	return result
}

// addCrashLogs explains a health check that has failed although no Pod may be down at the moment. A program that exits when it
// leads, or during each soak, is ready again by then.
func (n *Node) addCrashLogs(ctx context.Context, result error, o *observer, running render.Manifests) error {
	unhealthy, isUnhealthy := errors.AsType[*UnhealthyError](result)
	if !isUnhealthy {
		return result
	}
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	for _, manifest := range running {
		n.config.Heartbeat()
		if log := n.readCrashLog(ctx, n.newPodReport(ctx, o, manifest, sandboxes, err)); log != "" {
			unhealthy.Output = strings.TrimSpace(unhealthy.Output + "\n" + manifest.String() + ": " + log)
		}
	}
	return result
}

// readOutput returns the value of PodReport.Output.
func (n *Node) readOutput(ctx context.Context, pod PodReport, problem error) string {
	if output := privateOutput(problem); output != "" {
		return kubelet.TailLog(output)
	}
	if exited, hasExited := errors.AsType[*exitedError](problem); hasExited {
		return n.readExitLog(ctx, exited)
	}
	return n.readCrashLog(ctx, pod)
}

func (n *Node) readExitLog(ctx context.Context, exited *exitedError) string {
	return kubelet.ExtractError(n.readExits(ctx, string(exited.podUID))[exited.container].Log)
}

// readCrashLog returns the error of a Pod's last crash within CrashWindow. An exit before its sandbox was created is from a reboot.
func (n *Node) readCrashLog(ctx context.Context, pod PodReport) string {
	if pod.Restarts == 0 {
		return ""
	}
	last := kubelet.Exit{FinishedAt: pod.Since}
	for _, exit := range n.readExits(ctx, pod.UID) {
		isRecentCrash := exit.Code != 0 && time.Since(exit.FinishedAt) < CrashWindow
		if isRecentCrash && exit.FinishedAt.After(last.FinishedAt) {
			last = exit
		}
	}
	return kubelet.ExtractError(last.Log)
}

// readExits returns the last exit of each container of a Pod, by name. It ignores errors, because a result stands without its log.
func (n *Node) readExits(ctx context.Context, podUID string) map[string]kubelet.Exit {
	containers, _ := n.client.LatestContainers(ctx, &criv1.ContainerFilter{
		State:         &criv1.ContainerStateValue{State: criv1.ContainerState_CONTAINER_EXITED},
		LabelSelector: map[string]string{kubelet.LabelPodUID: podUID},
	})
	exits := map[string]kubelet.Exit{}
	for name, container := range containers {
		exits[name], _ = n.client.ContainerExit(ctx, container.Id)
	}
	return exits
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
