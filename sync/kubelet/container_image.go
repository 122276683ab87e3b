package kubelet

import (
	"encoding/json"
	"hash/fnv"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
	"k8s.io/utils/dump"
)

// MatchesImage reports whether the kubelet created a container for the image in spec. It returns false for a nil
// container.
//
// Only containerd 2 returns the image as the Pod specifies it. containerd 1.7 is built with cri-api 0.27, which lacks
// that field, and CRI-O does not fill it in (internal/oci/container.go, NewContainer). Both return the annotations that
// the kubelet set, including the hash by which the kubelet itself decides whether to recreate the container.
func MatchesImage(container *criv1.Container, spec corev1.Container) bool {
	if image := container.GetImage().GetUserSpecifiedImage(); image != "" {
		return image == spec.Image
	}
	return container.GetAnnotations()[AnnotationContainerHash] == hashContainer(spec)
}

// hashContainer returns the value of AnnotationContainerHash for a container. Since Kubernetes 1.31, the hash covers
// only the name and the image (pkg/kubelet/container/helpers.go, HashContainer). It is stable across versions, because
// a different hash would restart every container when the kubelet is upgraded.
func hashContainer(spec corev1.Container) string {
	fields, _ := json.Marshal(map[string]string{"name": spec.Name, "image": spec.Image}) //nolint:errchkjson // Strings always encode.
	hash := fnv.New32a()
	hash.Write([]byte(dump.ForHash(fields)))
	return strconv.FormatUint(uint64(hash.Sum32()), 16)
}
