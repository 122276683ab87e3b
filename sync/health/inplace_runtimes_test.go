package health

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
)

// The image and its hash for container test_container are from TestHashContainer in
// pkg/kubelet/container/helpers_test.go.
const (
	hashedImage     = "foo/image:v1"
	hashOfImage     = "8e45cbd0"
	hashOfOtherSpec = "1a2b3c4d"
)

// hashedManifest returns the installed manifest of a Pod with container test_container and hashedImage.
func hashedManifest(t *testing.T, uid string) render.Manifest {
	t.Helper()
	manifest := wanted(t, "")[0]
	manifest.Pod.Spec.Containers = []corev1.Container{{Name: "test_container", Image: hashedImage}}
	manifest.Stamp.UID = uid
	return manifest
}

// newHashOnlyNode returns a node with an older kubelet and a runtime that, like containerd 1.7 and CRI-O, identifies a
// container's image only by its ID.
func newHashOnlyNode(t *testing.T, hash string, state criv1.ContainerState) *Node {
	t.Helper()
	container := containerOf("c1", "", state)
	container.Labels["io.kubernetes.container.name"] = "test_container"
	container.Annotations["io.kubernetes.container.hash"] = hash
	return newTestNode(t, nil, &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d2", "2")}, containers: []*criv1.Container{container}}, Config{})
}

func TestUpdatableUID_UsesContainerHash(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		uid, hash string
		state     criv1.ContainerState
		wantErr   string
	}{
		"first update":                      {hash: hashOfImage, state: runs},
		"later update":                      {uid: "u1", hash: hashOfImage, state: runs},
		"rollback after a failed pull":      {uid: "u1", hash: hashOfOtherSpec, state: ended},
		"earlier update in progress":        {uid: "u1", hash: hashOfOtherSpec, state: runs, wantErr: "still uses its previous image"},
		"kubelet 1.30":                      {hash: hashOfOtherSpec, state: runs, wantErr: "requires kubelet 1.31"},
		"kubelet 1.30 and exited container": {hash: hashOfOtherSpec, state: ended, wantErr: "requires kubelet 1.31"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			uid, err := newHashOnlyNode(t, test.hash, test.state).UpdatableUID(t.Context(), hashedManifest(t, test.uid))
			if test.wantErr == "" && (err != nil || uid != "u1") {
				t.Errorf("got %q, %v; want u1", uid, err)
			}
			if test.wantErr != "" && (err == nil || !strings.Contains(err.Error(), test.wantErr)) {
				t.Errorf("got %q, %v; want an error with %q", uid, err, test.wantErr)
			}
		})
	}
}

func TestUnhealthyPods_VerifiesUpdateByContainerHash(t *testing.T) {
	t.Parallel()
	for hash, wantHealthy := range map[string]bool{hashOfImage: true, hashOfOtherSpec: false} {
		n := newHashOnlyNode(t, hash, runs)
		manifest := hashedManifest(t, "u1")
		unhealthy, err := n.UnhealthyPods(t.Context(), render.Manifests{manifest})
		if err != nil || (len(unhealthy) == 0) != wantHealthy {
			t.Errorf("hash %s: got %v, %v; want healthy: %t", hash, unhealthy, err, wantHealthy)
		}
		if digest := n.runningDigest(t.Context(), manifest, sandboxOf("u1", "d1", "1")); (digest != "") != wantHealthy {
			t.Errorf("hash %s: the running digest is %q", hash, digest)
		}
	}
}
