package health

import (
	"errors"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
	podsv1alpha1 "k8s.io/kubelet/pkg/apis/pods/v1alpha1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// What the kubelet says of static Pods when the machine is told to shut down; test/e2e/packages has a real one say it.
func endedPod() *corev1.Pod {
	pod := podOf("u2", "d2", "2", false)
	pod.Annotations[kubelet.AnnotationConfigSource] = "file"
	pod.Status.Phase, pod.Status.Reason, pod.Status.Message = corev1.PodFailed, "Terminated", "Pod was terminated in response to imminent node shutdown."
	return pod
}

func refusedPod() *corev1.Pod {
	pod := endedPod()
	pod.Status.Reason, pod.Status.Message = "NodeShutdown", "Pod was rejected: Pod was rejected as the node is shutting down."
	return pod
}

// crashing is a Pod that cannot do without another one, and that the kubelet ends later.
func crashing() *corev1.Pod {
	pod := named(podOf("u3", "d3", "3", false), "server")
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "main", State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 1}}}}
	return pod
}

func TestAShutdownIsHeldAgainstNobody(t *testing.T) {
	etcd := wanted(t, "")
	server := adopted(t, "server", "")
	server.Stamp = render.Stamp{Digest: "d3", Attempt: 3}
	deleted := &podsv1alpha1.WatchPodsEvent{Type: podsv1alpha1.EventType_DELETED}
	var err error
	if deleted.Pod, err = podOf("u2", "", "", false).Marshal(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name   string
		set    render.Manifests
		pods   []*corev1.Pod
		events []*podsv1alpha1.WatchPodsEvent
	}{
		{"the Pod ends", etcd, []*corev1.Pod{endedPod()}, nil},
		{"it has ended, and the kubelet says no more of it", etcd, []*corev1.Pod{endedPod()}, []*podsv1alpha1.WatchPodsEvent{deleted}},
		{"it was written too late", etcd, []*corev1.Pod{refusedPod()}, nil},
		{"it crashes without another one, which ends", render.Manifests{server}, []*corev1.Pod{crashing(), endedPod()}, nil},
		{"it has not started, and another one ends", render.Manifests{server}, []*corev1.Pod{endedPod()}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			k := &fakeKubelet{pods: c.pods, events: make(chan *podsv1alpha1.WatchPodsEvent, 1)}
			for _, event := range c.events {
				k.events <- event
			}
			n := newTestNode(t, k, &runtime{}, Config{Deadline: time.Nanosecond})
			n.limits.maxCrashes = 1
			began := time.Now()
			err := n.Wait(t.Context(), DesiredState{Running: c.set, Timeout: 2 * time.Second})
			var unhealthy *UnhealthyError
			if err == nil || errors.As(err, &unhealthy) || !strings.Contains(err.Error(), "while the node is shutting down") {
				t.Errorf("%T: %v", err, err)
			}
			if took := time.Since(began); took < 2*time.Second {
				t.Errorf("that the machine goes down was waited for for %s", took)
			}
			if err := n.CheckReachable(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "while the node is shutting down") {
				t.Errorf("a change may begin: %v", err)
			}
			n.limits.baselineTimeout = time.Second
			if unhealthy, err := n.UnhealthyPods(t.Context(), c.set); err == nil {
				t.Errorf("how the Pods were before a change: %v", unhealthy)
			}
		})
	}
}

// What the API server has of a Pod keeps its status when the machine boots again.
func TestAnEarlierShutdownIsNone(t *testing.T) {
	t.Parallel()
	old := named(endedPod(), "job")
	old.UID, old.Annotations[kubelet.AnnotationConfigSource] = "u9", kubelet.ConfigSourceAPI
	n := newTestNode(t, &fakeKubelet{pods: []*corev1.Pod{old, podOf("u2", "d2", "2", true)}}, &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}}, Config{Deadline: long})
	if err := n.Wait(t.Context(), DesiredState{Running: wanted(t, "")}); err != nil {
		t.Error(err)
	}
	if err := n.CheckReachable(t.Context(), nil); err != nil {
		t.Error(err)
	}
}
