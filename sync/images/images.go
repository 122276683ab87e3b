// Package images has the images of Pods on this node before anything is changed.
//
// A Pod is replaced by ending the one that runs. If the new one's image cannot be had, or takes minutes, that is an outage
// for nothing. So the container runtime is asked to pull while the old Pod still runs, under the kubelet's own rules
// (pkg/kubelet/images/image_manager.go, Kubernetes v1.37): what the kubelet would find on the node is left alone, what it
// would pull is pulled, with the credentials that it would use.
package images

import (
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
)

// pulledFor is how long a pull counts for an image that the kubelet would pull each time: a waiting revision is checked every few seconds. It is short,
// since the registry may be down by the time the kubelet pulls.
const pulledFor = time.Minute

// askTimeout bounds a request that the runtime answers locally.
const askTimeout = 5 * time.Second

// Puller asks one container runtime.
type Puller struct {
	endpoint     string
	kubeletRoot  string
	runtime      criv1.ImageServiceClient
	verification Verification

	pulled   sync.Map      // by name, when this process has pulled an image
	limit    time.Duration // of one pull
	interval time.Duration // between two calls of progress
}

// New makes a Puller that asks over a connection to a runtime. kubeletRoot is the kubelet's --root-dir, whose config.json has the node's credentials
// for registries. verification says when the kubelet verifies credentials.
func New(runtime *grpc.ClientConn, kubeletRoot string, verification Verification) *Puller {
	return &Puller{
		endpoint: runtime.Target(), kubeletRoot: kubeletRoot, runtime: criv1.NewImageServiceClient(runtime),
		verification: verification, limit: pullLimit, interval: progressInterval,
	}
}

// Ensure returns nil once every image of these Pods is on the node. It calls progress, which may be nil, before each pull, about
// every 5 s during it, and when it is done; never from another goroutine. An image that is not to be had is an UnavailableError;
// any other error says nothing about the images: the runtime does not answer, or it is the context's.
//
// The text of an error is the same from try to try while its cause is the same, and holds no secret of a registry.
func (p *Puller) Ensure(ctx context.Context, set render.Manifests, progress func(Progress)) error {
	images, err := imagesOf(set)
	if err != nil {
		return err
	}
	missing, err := p.missing(ctx, images)
	if err != nil {
		return err
	}
	for i, image := range missing {
		report := func(since time.Duration, done bool) {
			if progress != nil {
				progress(Progress{Image: image.name, Pod: image.manifest.String(), Number: i + 1, Of: len(missing), Since: since, Done: done})
			}
		}
		if err := p.pull(ctx, image, report); err != nil {
			return err
		}
		p.pulled.Store(image.name, time.Now())
	}
	return nil
}

// missing are the images that the kubelet would pull. All are looked at before the first is pulled: minutes of pulling are
// not spent on a revision that cannot run.
func (p *Puller) missing(ctx context.Context, images []image) ([]image, error) {
	var missing []image
	for _, image := range images {
		at, _ := p.pulled.Load(image.name)
		when, _ := at.(time.Time)
		justPulled := image.policy != corev1.PullNever && time.Since(when) < pulledFor
		if image.policy != corev1.PullAlways || justPulled {
			id, err := p.present(ctx, image, grpc.WaitForReady(true)) // one that was away a moment ago is waited for
			switch {
			case err != nil:
				return nil, err
			case id != "" && (justPulled || !p.pulledAgain(image, id)):
				continue
			case id != "" && image.policy == corev1.PullNever:
				return nil, image.unavailable("it is on this node, but the kubelet has not pulled it under this name, and refuses it to a Pod that never pulls; " +
					"set imagePullPolicy: IfNotPresent")
			case image.policy == corev1.PullNever:
				return nil, image.unavailable("it is not on this node, and is never pulled")
			}
		}
		missing = append(missing, image)
	}
	return missing, nil
}

// present returns the ID of an image that is on this node; empty if it is not.
func (p *Puller) present(ctx context.Context, image image, options ...grpc.CallOption) (string, error) {
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	response, err := p.runtime.ImageStatus(asking, &criv1.ImageStatusRequest{Image: image.spec()}, options...)
	switch {
	case err == nil:
		return response.GetImage().GetId(), nil
	case ctx.Err() != nil:
		return "", context.Cause(ctx)
	case status.Code(err) == codes.Unavailable, status.Code(err) == codes.DeadlineExceeded:
		return "", fmt.Errorf("the container runtime does not answer at %s: %s", p.endpoint, reason(err))
	default:
		return "", fmt.Errorf("ask the container runtime at %s for image %s: %s", p.endpoint, image.name, reason(err))
	}
}
