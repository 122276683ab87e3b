package kubelet

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
)

func TestMatchesImage_UsesEvidenceOfEachRuntime(t *testing.T) {
	// The name, image and hash are those of TestHashContainer in pkg/kubelet/container/helpers_test.go.
	spec := corev1.Container{Name: "test_container", Image: "foo/image:v1", Args: []string{"--not-hashed"}}
	annotations := map[string]string{"io.kubernetes.container.hash": "8e45cbd0"}
	const id = "2e96e5913fc06e3d26915af3d0f2ca5048cc4b6327e661e80da792cbf8d8d9d4"
	for name, container := range map[string]*criv1.Container{
		"containerd 2":   {Annotations: annotations, Image: &criv1.ImageSpec{Image: "sha256:" + id, UserSpecifiedImage: spec.Image}},
		"containerd 1.7": {Annotations: annotations, Image: &criv1.ImageSpec{Image: "sha256:" + id}, ImageRef: "sha256:" + id},
		"CRI-O":          {Annotations: annotations, Image: &criv1.ImageSpec{Image: id}, ImageRef: "docker.io/foo/image@sha256:" + id, ImageId: id},
	} {
		t.Run(name, func(t *testing.T) {
			if !MatchesImage(container, spec) {
				t.Error("the container does not match its own image")
			}
			if MatchesImage(container, corev1.Container{Name: spec.Name, Image: "foo/image:v2"}) {
				t.Error("the container matches another image")
			}
		})
	}
	if MatchesImage(nil, spec) || MatchesImage(&criv1.Container{}, spec) {
		t.Error("a container without evidence matches")
	}
}

func TestRestartCount_ReadsKubeletAnnotation(t *testing.T) {
	container := &criv1.Container{Annotations: map[string]string{"io.kubernetes.container.restartCount": "3"}}
	if got := RestartCount(container); got != 3 {
		t.Errorf("got %d restarts, want 3", got)
	}
}
