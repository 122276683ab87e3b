package health

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// waitingError says why the kubelet could not start a container. It goes on trying, so this may heal by itself.
type waitingError struct {
	error
	outside bool // the cause is outside of the revision
}

// waitsFor says why the kubelet could not start a container, or nil. It tries again after every such error, a failed pull among
// them (pkg/kubelet/images/image_manager.go, pullImage). What it can never start is a name that is none, an image that is not on
// the node and must not be pulled, or one that runs as root where that is forbidden.
func waitsFor(pod string, container corev1.ContainerStatus) error {
	waiting := container.State.Waiting
	if waiting == nil {
		return nil
	}
	text := fmt.Errorf("pod %s, container %s: %s: %s", pod, container.Name, waiting.Reason, waiting.Message)
	switch waiting.Reason {
	case "", "ContainerCreating", "PodInitializing", "CrashLoopBackOff": // it is being started, or has run
		return nil
	case "InvalidImageName", "ErrImageNeverPull":
		return &hopelessError{text}
	case "CreateContainerConfigError":
		if asRoot.MatchString(waiting.Message) {
			return &hopelessError{text}
		}
	}
	said := strings.ReplaceAll(waiting.Reason+": "+waiting.Message, container.Image, "") // whose name may be any word
	return &waitingError{text, outages.MatchString(said)}
}

// asRoot is what the kubelet says of a container that must not run as root, and would (pkg/kubelet/kuberuntime/security_context_others.go).
var asRoot = regexp.MustCompile(`^container has runAsNonRoot and |^container's runAsUser breaks non-root policy`)

// outages are the words of runtimes for a registry that is down or out of reach, and for a full disk. The CRI has no code for most of
// them. Whatever else keeps an image away, such as a tag that does not exist, is held against the revision that names it.
var outages = regexp.MustCompile(`(?i)\b(5\d\d|429) [a-z]|: (5\d\d|429)\b|status:? (5\d\d|429)\b|too ?many ?requests|RegistryUnavailable|service unavailable|` +
	`time(d )?-?out|deadline exceeded|connection refused|connection reset|broken pipe|\bEOF\b|no route to host|network is unreachable|` +
	`no such host|server misbehaving|name resolution|x509: |tls: |no space left on device`)

// withoutImage names an image of a Pod that is not on the node: the container runtime does not say why a container is not there yet.
// It is empty if all are, or if that cannot be learnt.
func (n *Node) withoutImage(ctx context.Context, manifest render.Manifest) string {
	ctx, cancel := context.WithTimeout(ctx, kubelet.RequestTimeout)
	defer cancel()
	spec := manifest.Pod.Spec
	for _, container := range slices.Concat(spec.InitContainers, spec.Containers) {
		isPresent, err := n.client.HasImage(ctx, container.Image)
		if err != nil {
			return ""
		}
		if !isPresent {
			return fmt.Sprintf(": image %s of container %s is not on this node; the kubelet is pulling it, or cannot (see its log)", container.Image, container.Name)
		}
	}
	return ""
}
