package images

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/lists"
)

const (
	// defaultPullTimeout limits the pull of one image. The CRI does not report progress, so a slow pull cannot be
	// distinguished from a hung one. containerd itself aborts a pull after five minutes without data.
	defaultPullTimeout      = 15 * time.Minute
	defaultProgressInterval = 5 * time.Second
)

// errPullTimeout is the cancellation cause of a pull that exceeds its timeout.
var errPullTimeout = errors.New("image pull timed out")

func (p *Puller) pull(ctx context.Context, image image, report func(elapsed time.Duration, done bool)) error {
	start := time.Now()
	report(0, false)
	result := make(chan error, 1)
	go func() { result <- p.pullWithTimeout(ctx, image) }()
	ticker := time.NewTicker(p.progressInterval)
	defer ticker.Stop()
	for {
		select {
		case err := <-result:
			// The pull returns promptly if the context is canceled, so no separate case is needed.
			if err == nil {
				report(time.Since(start), true)
			}
			return err
		case <-ticker.C:
			report(time.Since(start), false)
		}
	}
}

// pullWithTimeout pulls an image within the pull timeout. The context's deadline is not propagated to the runtime,
// which would report it as its own error.
func (p *Puller) pullWithTimeout(ctx context.Context, image image) error {
	pullCtx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	defer context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })()
	defer time.AfterFunc(p.pullTimeout, func() { cancel(errPullTimeout) }).Stop()
	err := p.pullWithCredentials(pullCtx, image)
	switch cause := context.Cause(pullCtx); {
	case err == nil:
		return nil
	case errors.Is(cause, errPullTimeout):
		return image.newUnavailableError(fmt.Sprintf("the pull timed out after %s", p.pullTimeout))
	case cause != nil:
		return cause
	}
	return err
}

// pullWithCredentials tries each matching credential in turn. Like the kubelet, it pulls anonymously only if there is
// none (pkg/kubelet/kuberuntime/kuberuntime_image.go, PullImage).
func (p *Puller) pullWithCredentials(ctx context.Context, image image) error {
	var reasons []string
	hasAuthError := false
	for _, auth := range p.lookupCredentials(image) {
		_, err := p.runtime.PullImage(ctx, &criv1.PullImageRequest{Image: image.spec(), Auth: auth, SandboxConfig: newSandboxConfig(image)})
		if err == nil {
			return nil
		}
		// If a status request fails too, the problem is the runtime rather than the image.
		if _, err := p.lookupImageID(ctx, image); err != nil {
			return err
		}
		text := sanitizeError(err, secretValues(auth)...)
		if status.Code(err) == codes.Canceled && ctx.Err() == nil {
			text += "; the container runtime canceled the pull, which happens when the registry stops sending data"
		}
		hasAuthError = hasAuthError || isAuthError(err)
		reasons = lists.AppendUnique(reasons, text)
	}
	// Sort for a stable message, because the credentials of a registry have no defined order.
	slices.Sort(reasons)
	text := strings.Join(reasons, "; with other credentials: ")
	if hasAuthError {
		text += credentialProviderHint
	}
	return image.newUnavailableError(text)
}

// newSandboxConfig describes the Pod for which an image is pulled, except for the UID, which is not known yet. CRI-O
// selects signature policies by namespace, and containerd selects snapshotters by annotation.
func newSandboxConfig(image image) *criv1.PodSandboxConfig {
	pod := image.manifest.Pod
	return &criv1.PodSandboxConfig{
		Metadata:    &criv1.PodSandboxMetadata{Name: pod.Name, Namespace: image.manifest.Namespace},
		Labels:      pod.Labels,
		Annotations: pod.Annotations,
	}
}
