package health

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
	podsv1alpha1 "k8s.io/kubelet/pkg/apis/pods/v1alpha1"
)

func TestNode_ObservesAWorkerWithoutAnAPIRequest(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("the API server got %s", r.URL) }))
	t.Cleanup(server.Close)
	pod := podOf("u2", "d2", "2", false)
	pod.Spec.Volumes = []corev1.Volume{{Name: "host", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/etc"}}}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{
		Name: "etcd", RestartCount: 7,
		LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Reason: "Error", ExitCode: 1, Message: "private output"}},
	}}
	sandbox := startedAt(sandboxOf("u2", "d2", "2"), sandboxTime)
	n := newTestNode(t, &fakeKubelet{pods: []*corev1.Pod{pod}}, &runtime{sandboxes: []*criv1.PodSandbox{sandbox}}, Config{APIServer: server.URL})

	for range 2 {
		observations, err := n.ObservePods(t.Context(), wanted(t, ""))
		if err != nil || len(observations) != 1 {
			t.Fatalf("got %+v, %v", observations, err)
		}
		got := observations[0]
		if got.Restarts != 7 || !got.StartedAt.Equal(sandboxTime) || !strings.Contains(got.Problem, "exit code 1") {
			t.Errorf("got %+v, want an unready Pod with 7 restarts", got)
		}
		if strings.Contains(got.Problem, "private output") {
			t.Errorf("the problem, which is published, quotes the Pod's output: %s", got.Problem)
		}
	}
}

func TestNode_ReportsNoProblemFromAnOutdatedWatch(t *testing.T) {
	t.Parallel()
	k := &fakeKubelet{pods: []*corev1.Pod{podOf("u2", "d2", "2", true)}, events: make(chan *podsv1alpha1.WatchPodsEvent)}
	n := newTestNode(t, k, &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}}, Config{})
	checkHealthy := func() {
		t.Helper()
		if got, err := n.ObservePods(t.Context(), wanted(t, "")); err != nil || len(got) != 1 || got[0].Problem != "" {
			t.Fatalf("got %+v, %v; want a healthy Pod", got, err)
		}
	}
	checkHealthy()

	outdated, err := podOf("u2", "d1", "1", true).Marshal()
	if err != nil {
		t.Fatal(err)
	}
	k.events <- &podsv1alpha1.WatchPodsEvent{Type: podsv1alpha1.EventType_MODIFIED, Pod: outdated}
	for n.idle.watch.WaitForChange(t.Context()) {
		if pods, _ := n.idle.watch.PodsByName("kube-system", "etcd-n"); len(pods) == 1 && pods[0].Annotations["perch/digest"] == "d1" {
			break
		}
	}
	checkHealthy()
}
