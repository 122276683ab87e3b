package images

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
	"k8s.io/kubernetes/pkg/util/parsers"

	"github.com/perch-gitops/perch/render"
)

// image is one image, and the container or volume that uses it: of several, the one with the strongest policy.
type image struct {
	name      string // with its tag, as the kubelet gives it to the runtime
	user      string // within the Pod: "container etcd"
	policy    corev1.PullPolicy
	manifest  render.Manifest
	reference string // as the Pod writes it
}

// spec is how the kubelet asks for an image: with the annotations of the Pod.
func (i image) spec() *criv1.ImageSpec {
	return &criv1.ImageSpec{Image: i.name, Annotations: i.manifest.Pod.Annotations}
}

// imagesOf are the distinct images of these Pods, in the order in which the kubelet would come upon them.
func imagesOf(set render.Manifests) ([]image, error) {
	var images []image
	at := map[string]int{}
	for _, manifest := range set {
		for _, image := range usedBy(manifest) {
			name, err := withTag(image.reference)
			if err != nil {
				image.name = image.reference
				return nil, image.unavailable("its name is invalid: " + reason(err))
			}
			image.name = name
			first, seen := at[name]
			switch {
			case !seen:
				at[name] = len(images)
				images = append(images, image)
			case strength[image.policy] > strength[images[first].policy]:
				images[first] = image
			}
		}
	}
	return images, nil
}

// strength orders policies: once an image is pulled for one, the others find it.
var strength = map[corev1.PullPolicy]int{corev1.PullNever: 1, corev1.PullIfNotPresent: 2, corev1.PullAlways: 3}

// usedBy are the images of a Pod: those of volumes are mounted before the first container starts.
func usedBy(manifest render.Manifest) (used []image) {
	if manifest.Pod == nil {
		return nil
	}
	use := func(user, reference string, policy corev1.PullPolicy) {
		used = append(used, image{user: user, reference: reference, policy: policyOf(policy, reference), manifest: manifest})
	}
	for _, volume := range manifest.Pod.Spec.Volumes {
		if volume.Image != nil {
			use("volume "+volume.Name, volume.Image.Reference, volume.Image.PullPolicy)
		}
	}
	for _, c := range manifest.Pod.Spec.InitContainers {
		use("init container "+c.Name, c.Image, c.ImagePullPolicy)
	}
	for _, c := range manifest.Pod.Spec.Containers {
		use("container "+c.Name, c.Image, c.ImagePullPolicy)
	}
	return used
}

// policyOf defaults a policy as Kubernetes does (pkg/apis/core/v1/defaults.go, SetDefaults_Container and SetDefaults_Volume).
func policyOf(policy corev1.PullPolicy, reference string) corev1.PullPolicy {
	if policy != "" {
		return policy
	}
	if _, tag, _, _ := parsers.ParseImageName(reference); tag == "latest" {
		return corev1.PullAlways
	}
	return corev1.PullIfNotPresent
}

// withTag adds the tag latest to a name without a tag and without a digest, and leaves a short name short: what it stands for
// is for the runtime to say (pkg/kubelet/images/image_manager.go, applyDefaultImageTag).
func withTag(reference string) (string, error) {
	_, tag, digest, err := parsers.ParseImageName(reference)
	if err != nil {
		return "", err
	}
	if digest == "" && tag != "" && !strings.HasSuffix(reference, ":"+tag) {
		reference += ":" + tag
	}
	return reference, nil
}
