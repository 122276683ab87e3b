// Package images pre-pulls container images.
//
// Replacing a Pod terminates the running one first. If the new image is unavailable or takes minutes to pull, the
// result is an avoidable outage. This package therefore pulls through the container runtime while the old Pod is still
// running. It follows the kubelet's rules (pkg/kubelet/images/image_manager.go, Kubernetes v1.37): it pulls only the
// images that the kubelet would pull, with the credentials that the kubelet would use.
package images

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
)

// recentPullTTL is how long a successful pull is reused for an image that the kubelet would pull every time. Reuse is
// needed because a pending revision is checked every few seconds. The TTL is short, because the registry may be down by
// the time the kubelet pulls.
const recentPullTTL = time.Minute

// requestTimeout limits a request that the runtime can serve without contacting a registry.
const requestTimeout = 5 * time.Second

// Puller pulls images through a container runtime.
type Puller struct {
	endpoint     string
	kubeletRoot  string
	runtime      criv1.ImageServiceClient
	verification VerificationConfig

	// pulledAt maps image names to the time of their last pull by this process.
	pulledAt sync.Map
	// pullTimeout limits the pull of one image.
	pullTimeout time.Duration
	// progressInterval is the time between progress reports.
	progressInterval time.Duration
}

// New returns a Puller that uses the given runtime connection. kubeletRoot is the kubelet's --root-dir, whose
// config.json contains the node's registry credentials.
func New(runtime *grpc.ClientConn, kubeletRoot string, verification VerificationConfig) *Puller {
	return &Puller{
		endpoint:         runtime.Target(),
		kubeletRoot:      kubeletRoot,
		runtime:          criv1.NewImageServiceClient(runtime),
		verification:     verification,
		pullTimeout:      defaultPullTimeout,
		progressInterval: defaultProgressInterval,
	}
}

// ErrRuntimeUnreachable indicates that the container runtime does not respond.
var ErrRuntimeUnreachable = errors.New("the container runtime is unreachable")

// EnsureImages makes sure that every image of the given Pods is on the node. If progress is not nil, it is called on
// the caller's goroutine before each pull, about every 5 seconds during it, and when it completes.
//
// An image that cannot be pulled results in an UnavailableError. Any other error implies nothing about the images:
// either the runtime is unreachable or the context was canceled. Error messages contain no registry credentials and are
// stable across attempts with the same cause.
func (p *Puller) EnsureImages(ctx context.Context, manifests render.Manifests, progress func(Progress)) error {
	images, err := collectImages(manifests)
	if err != nil {
		return err
	}
	toPull, err := p.findImagesToPull(ctx, images)
	if err != nil {
		return err
	}
	for i, image := range toPull {
		report := func(elapsed time.Duration, done bool) {
			if progress != nil {
				progress(Progress{Image: image.name, Pod: image.manifest.String(), Number: i + 1, Total: len(toPull), Elapsed: elapsed, Done: done})
			}
		}
		if err := p.pull(ctx, image, report); err != nil {
			return err
		}
		p.pulledAt.Store(image.name, time.Now())
	}
	return nil
}

// findImagesToPull returns the images that the kubelet would pull. It checks all images before any is pulled, to avoid
// spending minutes on a revision that cannot run.
func (p *Puller) findImagesToPull(ctx context.Context, images []image) ([]image, error) {
	var toPull []image
	for _, image := range images {
		value, _ := p.pulledAt.Load(image.name)
		pulledAt, _ := value.(time.Time)
		wasRecentlyPulled := image.policy != corev1.PullNever && time.Since(pulledAt) < recentPullTTL
		if image.policy != corev1.PullAlways || wasRecentlyPulled {
			// WaitForReady tolerates a runtime that was briefly unavailable.
			id, err := p.lookupImageID(ctx, image, grpc.WaitForReady(true))
			isPresent := id != ""
			switch {
			case err != nil:
				return nil, err
			case isPresent && (wasRecentlyPulled || !p.mustPullAgain(image, id)):
				continue
			case isPresent && image.policy == corev1.PullNever:
				return nil, image.newUnavailableError("the image is on this node, but the kubelet has not pulled it under this name and will not use it without a pull; " +
					"set imagePullPolicy: IfNotPresent")
			case image.policy == corev1.PullNever:
				return nil, image.newUnavailableError("the image is not on this node and the pull policy forbids pulling it")
			}
		}
		toPull = append(toPull, image)
	}
	return toPull, nil
}

// shortNamePattern matches CRI-O's errors for a name without a registry that it cannot resolve. The kubelet then starts no container,
// even if the image is on the node.
var shortNamePattern = regexp.MustCompile(`\bshort[- ]name\b`)

// lookupImageID returns the ID of an image, or an empty string if the image is not on the node.
func (p *Puller) lookupImageID(ctx context.Context, image image, options ...grpc.CallOption) (string, error) {
	requestCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	response, err := p.runtime.ImageStatus(requestCtx, &criv1.ImageStatusRequest{Image: image.spec()}, options...)
	switch {
	case err == nil:
		return response.GetImage().GetId(), nil
	case ctx.Err() != nil:
		return "", context.Cause(ctx)
	case status.Code(err) == codes.Unavailable, status.Code(err) == codes.DeadlineExceeded:
		return "", fmt.Errorf("%w at %s: %s", ErrRuntimeUnreachable, p.endpoint, sanitizeError(err))
	case shortNamePattern.MatchString(status.Convert(err).Message()):
		return "", image.newUnavailableError(sanitizeError(err) + "; write the name with its registry")
	default:
		return "", fmt.Errorf("get the status of image %s from the container runtime at %s: %s", image.name, p.endpoint, sanitizeError(err))
	}
}
