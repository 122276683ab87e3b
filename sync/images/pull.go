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
)

const (
	// pullLimit bounds one image. The CRI says nothing while it pulls, so a pull that is slow and one that hangs look the same;
	// containerd gives up by itself when nothing has come for five minutes.
	pullLimit        = 15 * time.Minute
	progressInterval = 5 * time.Second
)

// errTooLong is why a pull was ended that took longer than the limit.
var errTooLong = errors.New("the pull takes too long")

func (p *Puller) pull(ctx context.Context, image image, report func(since time.Duration, done bool)) error {
	start := time.Now()
	report(0, false)
	pulled := make(chan error, 1)
	go func() { pulled <- p.pullBounded(ctx, image) }()
	tick := time.NewTicker(p.interval)
	defer tick.Stop()
	for {
		select {
		case err := <-pulled: // comes at once if the context ends
			if err == nil {
				report(time.Since(start), true)
			}
			return err
		case <-tick.C:
			report(time.Since(start), false)
		}
	}
}

// pullBounded pulls within the limit. The context's deadline is kept from the runtime, which would answer it as its own.
func (p *Puller) pullBounded(ctx context.Context, image image) error {
	pulling, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer end(nil)
	defer context.AfterFunc(ctx, func() { end(context.Cause(ctx)) })()
	defer time.AfterFunc(p.limit, func() { end(errTooLong) }).Stop()
	err := p.pullWithCredentials(pulling, image)
	switch cause := context.Cause(pulling); {
	case err == nil:
		return nil
	case errors.Is(cause, errTooLong):
		return image.unavailable(fmt.Sprintf("its pull did not end within %s", p.limit))
	case cause != nil:
		return cause
	}
	return err
}

// pullWithCredentials tries one credential after the other, and goes without only if there is none for this image, as the kubelet
// does (pkg/kubelet/kuberuntime/kuberuntime_image.go, PullImage).
func (p *Puller) pullWithCredentials(ctx context.Context, image image) error {
	var reasons []string
	refused := false
	for _, auth := range p.credentials(image) {
		_, err := p.runtime.PullImage(ctx, &criv1.PullImageRequest{Image: image.spec(), Auth: auth, SandboxConfig: sandboxOf(image)})
		if err == nil {
			return nil
		}
		if _, err := p.present(ctx, image); err != nil { // the runtime itself has failed, not the pull
			return err
		}
		text := reason(err, secretsOf(auth)...)
		if status.Code(err) == codes.Canceled && ctx.Err() == nil {
			text += "; the container runtime gave up, as it does when nothing comes from the registry for a while"
		}
		refused = refused || isRefusal(err)
		if !slices.Contains(reasons, text) {
			reasons = append(reasons, text)
		}
	}
	slices.Sort(reasons) // credentials of one registry come in no order
	text := strings.Join(reasons, "; with other credentials: ")
	if refused {
		text += noPlugins
	}
	return image.unavailable(text)
}

// sandboxOf says for which Pod an image is pulled, as far as that is known before the Pod has a UID: CRI-O has signature policies
// by namespace, containerd snapshotters by annotation.
func sandboxOf(image image) *criv1.PodSandboxConfig {
	pod := image.manifest.Pod
	return &criv1.PodSandboxConfig{
		Metadata:    &criv1.PodSandboxMetadata{Name: pod.Name, Namespace: image.manifest.Namespace},
		Labels:      pod.Labels,
		Annotations: pod.Annotations,
	}
}
