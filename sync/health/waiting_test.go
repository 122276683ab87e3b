package health

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
	podsv1alpha1 "k8s.io/kubelet/pkg/apis/pods/v1alpha1"
)

// waitingPod is the wanted Pod, whose container the kubelet could not start.
func waitingPod(reason, message string) *corev1.Pod {
	pod := podOf("u2", "d2", "2", false)
	pod.Status.Phase = corev1.PodPending
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "etcd", Image: "r.test/timeout:1", State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason, Message: message}}}}
	return pod
}

func TestAPullThatFailsOnceIsWaitedFor(t *testing.T) {
	t.Parallel()
	k := &fakeKubelet{pods: []*corev1.Pod{waitingPod("ImagePullBackOff", "503 Service Unavailable")}, events: make(chan *podsv1alpha1.WatchPodsEvent)}
	n := newTestNode(t, k, &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}}, Config{Deadline: long})
	time.AfterFunc(2*time.Second, func() {
		pod, err := podOf("u2", "d2", "2", true).Marshal()
		if err != nil {
			t.Error(err)
		}
		k.events <- &podsv1alpha1.WatchPodsEvent{Type: podsv1alpha1.EventType_MODIFIED, Pod: pod}
	})
	if err := n.Wait(t.Context(), DesiredState{Running: wanted(t, "")}); err != nil {
		t.Error(err)
	}
}

func TestAContainerThatMustNotRunAsRootIsNotWaitedFor(t *testing.T) {
	for _, said := range []string{
		`container has runAsNonRoot and image will run as root (pod: "etcd-a_kube-system(u2)", container: etcd)`,
		`container has runAsNonRoot and image has non-numeric user (etcd), cannot verify user is non-root (pod: "etcd-a_kube-system(u2)", container: etcd)`,
		`container's runAsUser breaks non-root policy (pod: "etcd-a_kube-system(u2)", container: etcd)`,
	} {
		n := newTestNode(t, &fakeKubelet{pods: []*corev1.Pod{waitingPod("CreateContainerConfigError", said)}}, &runtime{}, Config{Deadline: time.Hour})
		if err := n.Wait(t.Context(), DesiredState{Running: wanted(t, "")}); !errors.As(err, new(*UnhealthyError)) || !strings.Contains(err.Error(), said) {
			t.Error(err)
		}
	}
}

func TestWhatAContainerWaitedForInVainIsToldAndHeldAgainstWhomItConcerns(t *testing.T) {
	const pulling = `Back-off pulling image "r.test/timeout:1": ErrImagePull: rpc error: code = Unknown desc = failed to pull and unpack image "r.test/timeout:1": `
	for name, tt := range map[string]struct {
		reason, message string
		outside         bool
	}{
		"a tag that does not exist":     {"ImagePullBackOff", pulling + "failed to resolve reference: r.test/timeout:1: not found", false},
		"an image that is not given":    {"ErrImagePull", pulling + "pull access denied, repository does not exist or may require authorization", false},
		"a signature that is wrong":     {"SignatureValidationFailed", "image pull failed", false},
		"no image for this machine":     {"ErrImagePull", pulling + "no match for platform in manifest: not found", false},
		"a path that is not there":      {"CreateContainerConfigError", `failed to prepare subPath for volumeMount "x" of container "etcd"`, false},
		"a registry that breaks":        {"ImagePullBackOff", pulling + "unexpected status from HEAD request to https://r.test/v2/: 503 Service Unavailable", true},
		"a registry that is overloaded": {"ErrImagePull", pulling + "429 Too Many Requests", true},
		"a registry that does not run":  {"ErrImagePull", pulling + "dial tcp 192.0.2.1:443: connect: connection refused", true},
		"a registry without a name":     {"ErrImagePull", pulling + "dial tcp: lookup r.test: no such host", true},
		"a registry that is too slow":   {"ErrImagePull", pulling + "net/http: TLS handshake timeout", true},
		"as CRI-O says it":              {"RegistryUnavailable", "image pull failed for r.test/timeout:1 because the registry is unavailable", true},
		"a full disk":                   {"ErrImagePull", pulling + "write /var/lib/containerd/ingest/data: no space left on device", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newTestNode(t, &fakeKubelet{pods: []*corev1.Pod{waitingPod(tt.reason, tt.message)}}, &runtime{}, Config{Deadline: time.Second})
			err := n.Wait(t.Context(), DesiredState{Running: wanted(t, "")})
			var unhealthy *UnhealthyError
			if !errors.As(err, &unhealthy) || unhealthy.IsExternal != tt.outside || !strings.Contains(err.Error(), "container etcd: "+tt.reason+": "+tt.message) {
				t.Errorf("%#v", err)
			}
		})
	}
}

// noImages has none.
type noImages struct {
	criv1.UnimplementedImageServiceServer
}

func (noImages) ImageStatus(context.Context, *criv1.ImageStatusRequest) (*criv1.ImageStatusResponse, error) {
	return &criv1.ImageStatusResponse{}, nil
}

func TestAnImageThatIsMissingIsNamedWhereTheKubeletShowsNoPods(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, nil, &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}, images: noImages{}}, Config{Deadline: time.Second})
	err := n.Wait(t.Context(), DesiredState{Running: wanted(t, "")})
	if !errors.As(err, new(*UnhealthyError)) || !strings.Contains(err.Error(), "image e of container etcd is not on this node") {
		t.Error(err)
	}
}
