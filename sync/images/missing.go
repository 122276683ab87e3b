package images

import (
	"context"
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
)

// Cause is the reason why the kubelet cannot start a container from the images that are on the node.
type Cause string

// These causes follow EnsureImageExists in pkg/kubelet/images/image_manager.go.
const (
	// CauseAbsent means that the image is not on the node.
	CauseAbsent Cause = "absent"
	// CauseUnverified means that the kubelet's pull records do not allow a static Pod to use the image. A pull through
	// the runtime does not change that, because only the kubelet writes these records.
	CauseUnverified Cause = "unverified"
	// CausePullAlways means that the image is on the node, but its pull policy is Always.
	CausePullAlways Cause = "pullAlways"
)

// Missing is an image that the kubelet cannot use without a pull.
type Missing struct {
	// Image is the image name, including its tag, as the kubelet requests it.
	Image string
	Cause Cause
}

// FindMissing returns the images of the given Pods that the kubelet cannot use without a pull. It contacts no registry,
// and it fails immediately if the runtime is down.
func (p *Puller) FindMissing(ctx context.Context, manifests render.Manifests) ([]Missing, error) {
	images, err := collectImages(manifests)
	if err != nil {
		return nil, err
	}
	var missing []Missing
	for _, image := range images {
		id, err := p.lookupImageID(ctx, image)
		switch {
		case err != nil && !errors.As(err, new(*UnavailableError)):
			return nil, err
		case id == "":
			missing = append(missing, Missing{Image: image.name, Cause: CauseAbsent})
		case image.policy == corev1.PullAlways:
			missing = append(missing, Missing{Image: image.name, Cause: CausePullAlways})
		case p.mustPullAgain(image, id):
			missing = append(missing, Missing{Image: image.name, Cause: CauseUnverified})
		}
	}
	return missing, nil
}

// CheckPreloaded replaces EnsureImages on a node that leaves pulling to the kubelet. It returns an UnavailableError for
// an image that the kubelet can neither use nor pull, because its pull policy is Never.
func (p *Puller) CheckPreloaded(ctx context.Context, manifests render.Manifests) error {
	images, err := collectImages(manifests)
	if err != nil {
		return err
	}
	preloaded := slices.DeleteFunc(images, func(i image) bool { return i.policy != corev1.PullNever })
	_, err = p.findImagesToPull(ctx, preloaded)
	return err
}
