package images

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
	"k8s.io/kubernetes/pkg/util/parsers"

	"github.com/perch-gitops/perch/render"
)

// image is an image and the container or volume that uses it. If there are several, it refers to the one whose pull
// policy takes precedence.
type image struct {
	// name is the image name, including its tag, as the kubelet passes it to the runtime.
	name string
	// usedBy is the part of the Pod that uses the image, such as "container etcd".
	usedBy   string
	policy   corev1.PullPolicy
	manifest render.Manifest
	// reference is the image as written in the Pod.
	reference string
}

// spec returns the ImageSpec that the kubelet would send, which includes the Pod's annotations.
func (i image) spec() *criv1.ImageSpec {
	return &criv1.ImageSpec{Image: i.name, Annotations: i.manifest.Pod.Annotations}
}

// collectImages returns the distinct images of the given Pods, in the order in which the kubelet would need them.
func collectImages(manifests render.Manifests) ([]image, error) {
	var images []image
	indexByName := map[string]int{}
	for _, manifest := range manifests {
		for _, image := range podImages(manifest) {
			name, err := applyDefaultTag(image.reference)
			if err != nil {
				image.name = image.reference
				return nil, image.newUnavailableError("invalid image name: " + sanitizeError(err))
			}
			image.name = name
			first, seen := indexByName[name]
			switch {
			case !seen:
				indexByName[name] = len(images)
				images = append(images, image)
			case policyPrecedence[image.policy] > policyPrecedence[images[first].policy]:
				images[first] = image
			}
		}
	}
	return images, nil
}

// policyPrecedence ranks pull policies. Once an image is pulled for the highest-ranking one, it is present for the
// others.
var policyPrecedence = map[corev1.PullPolicy]int{corev1.PullNever: 1, corev1.PullIfNotPresent: 2, corev1.PullAlways: 3}

// podImages returns the images of a Pod. Image volumes come first, because they are mounted before any container
// starts.
func podImages(manifest render.Manifest) (images []image) {
	if manifest.Pod == nil {
		return nil
	}
	add := func(usedBy, reference string, policy corev1.PullPolicy) {
		images = append(images, image{usedBy: usedBy, reference: reference, policy: effectivePullPolicy(policy, reference), manifest: manifest})
	}
	for _, volume := range manifest.Pod.Spec.Volumes {
		if volume.Image != nil {
			add("volume "+volume.Name, volume.Image.Reference, volume.Image.PullPolicy)
		}
	}
	for _, c := range manifest.Pod.Spec.InitContainers {
		add("init container "+c.Name, c.Image, c.ImagePullPolicy)
	}
	for _, c := range manifest.Pod.Spec.Containers {
		add("container "+c.Name, c.Image, c.ImagePullPolicy)
	}
	return images
}

// effectivePullPolicy applies the Kubernetes default to an empty pull policy (pkg/apis/core/v1/defaults.go,
// SetDefaults_Container and SetDefaults_Volume).
func effectivePullPolicy(policy corev1.PullPolicy, reference string) corev1.PullPolicy {
	if policy != "" {
		return policy
	}
	if _, tag, _, _ := parsers.ParseImageName(reference); tag == "latest" {
		return corev1.PullAlways
	}
	return corev1.PullIfNotPresent
}

// applyDefaultTag adds the tag "latest" to a reference that has neither a tag nor a digest. Short names are left for
// the runtime to resolve (pkg/kubelet/images/image_manager.go, applyDefaultImageTag).
func applyDefaultTag(reference string) (string, error) {
	_, tag, digest, err := parsers.ParseImageName(reference)
	if err != nil {
		return "", err
	}
	isTagImplicit := tag != "" && !strings.HasSuffix(reference, ":"+tag)
	if digest == "" && isTagImplicit {
		reference += ":" + tag
	}
	return reference, nil
}
