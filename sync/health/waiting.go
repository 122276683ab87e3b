package health

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// waitingError explains why the kubelet could not start a container. The kubelet keeps retrying, so the problem may be
// transient.
type waitingError struct {
	error
	// isExternal is true if the cause is unrelated to the revision.
	isExternal bool
}

// checkWaitingState returns an error if the kubelet failed to start a container. The kubelet retries after every such
// failure, including a failed pull (pkg/kubelet/images/image_manager.go, pullImage). The error is permanent only for an
// invalid image name, a missing image that must not be pulled, or a violation of runAsNonRoot.
func checkWaitingState(podName string, container corev1.ContainerStatus) error {
	waiting := container.State.Waiting
	if waiting == nil {
		return nil
	}
	err := fmt.Errorf("pod %s, container %s: %s: %s", podName, container.Name, waiting.Reason, describeWaitingState(waiting))
	switch waiting.Reason {
	case "", "ContainerCreating", "PodInitializing", "CrashLoopBackOff":
		// The container is starting or has already run.
		return nil
	case "InvalidImageName", "ErrImageNeverPull":
		return &permanentError{err}
	case "CreateContainerConfigError":
		if runAsRootPattern.MatchString(waiting.Message) {
			return &permanentError{err}
		}
	}
	// Remove the image name, which could match the pattern by accident.
	message := strings.ReplaceAll(waiting.Reason+": "+waiting.Message, container.Image, "")
	return &waitingError{err, outagePattern.MatchString(message)}
}

// describeWaitingState returns the kubelet's message in the form in which it may be published.
func describeWaitingState(waiting *corev1.ContainerStateWaiting) string {
	message := logPrefixPattern.ReplaceAllString(strings.TrimSpace(waiting.Message), "")
	// Only this message has the output of a program that can read the Pod's Secrets (pkg/kubelet/lifecycle, handlerRunner.Run).
	if waiting.Reason == "PostStartHookError" {
		return sanitize.ReduceURLs(message)
	}
	return message
}

// logPrefixPattern matches the start of a line that runc has logged. Its time differs on every attempt.
var logPrefixPattern = regexp.MustCompile(`time="[^"]*" (level=\w+ )?`)

// missingProgramTimeout covers two more attempts of the kubelet.
const missingProgramTimeout = 30 * time.Second

// lacksProgram reports whether a container cannot be created because of its program. CRI-O runs `runc create` at that step, so
// such a container never exits or restarts, as it does with containerd.
func lacksProgram(container corev1.ContainerStatus) bool {
	waiting := container.State.Waiting
	return waiting != nil && waiting.Reason == "CreateContainerError" && kubelet.IsMissingProgram(waiting.Message)
}

// runAsRootPattern matches the kubelet's messages for a container that violates runAsNonRoot
// (pkg/kubelet/kuberuntime/security_context_others.go).
var runAsRootPattern = regexp.MustCompile(`^container has runAsNonRoot and |^container's runAsUser breaks non-root policy`)

// outagePattern matches runtime errors for an unavailable registry or a full disk. The CRI has no error code for most
// of these. Any other pull failure, such as a nonexistent tag, is attributed to the revision.
var outagePattern = regexp.MustCompile(`(?i)\b(5\d\d|429) [a-z]|: (5\d\d|429)\b|status:? (5\d\d|429)\b|too ?many ?requests|RegistryUnavailable|service unavailable|` +
	`time(d )?-?out|deadline exceeded|connection refused|connection reset|broken pipe|\bEOF\b|no route to host|network is unreachable|` +
	`no such host|server misbehaving|name resolution|x509: |tls: |no space left on device`)

// describeMissingImage returns an error message suffix that names a missing image of a Pod, because the container
// runtime does not report why a container has not been created. It returns an empty string if all images are present or
// the check fails.
func (c *connection) describeMissingImage(ctx context.Context, manifest render.Manifest) string {
	ctx, cancel := context.WithTimeout(ctx, kubelet.RequestTimeout)
	defer cancel()
	spec := manifest.Pod.Spec
	for _, container := range slices.Concat(spec.InitContainers, spec.Containers) {
		isPresent, err := c.client.HasImage(ctx, container.Image)
		if err != nil {
			return ""
		}
		if !isPresent {
			return fmt.Sprintf(": image %s of container %s is not on this node; the kubelet is still pulling it or the pull failed (see the kubelet log)", container.Image, container.Name)
		}
	}
	return ""
}
