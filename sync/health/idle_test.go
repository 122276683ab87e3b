package health

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
	podsv1alpha1 "k8s.io/kubelet/pkg/apis/pods/v1alpha1"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/sync/kubelet"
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

func TestNode_ObservesAProbeThatHangs(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(testutil.NeverRespond))
	t.Cleanup(server.Close)
	// The timeout is longer than one observation waits for a result.
	manifests := wanted(t, fmt.Sprintf(`, "readinessProbe": {"timeoutSeconds": 7, "httpGet": {"host": "127.0.0.1", "port": %s}}`, path.Base(strings.ReplaceAll(server.URL, ":", "/"))))
	running := []*criv1.Container{{State: criv1.ContainerState_CONTAINER_RUNNING, Labels: map[string]string{kubelet.LabelContainerName: "etcd"}}}
	n := newTestNode(t, &fakeKubelet{shut: true}, &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}, containers: running}, Config{})

	for range 5 {
		got, err := n.ObservePods(t.Context(), manifests)
		if err != nil || len(got) != 1 || got[0].IsProbePending == (got[0].Problem != "") {
			t.Fatalf("got %+v, %v; want a Pod with either a pending probe or a problem", got, err)
		}
		if strings.Contains(got[0].Problem, "readiness probe has failed") {
			return
		}
	}
	t.Error("the probe is still pending")
}

func TestNode_ObservesThatAComponentRanOutOfMemory(t *testing.T) {
	t.Parallel()
	for reason, want := range map[string]bool{"OOMKilled": true, "Error": false} {
		exited := []*criv1.Container{{State: criv1.ContainerState_CONTAINER_EXITED, Labels: map[string]string{kubelet.LabelContainerName: "etcd"}}}
		pod := podOf("u2", "d2", "2", true)
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "etcd", RestartCount: 1, Ready: true}}
		n := newTestNode(t, &fakeKubelet{pods: []*corev1.Pod{pod}}, &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}, containers: exited, exitReason: reason}, Config{})
		n.idle.restarts = map[string]int32{"etcd.yaml": 0}
		manifests := wanted(t, `, "command": ["etcd"]`)
		if got, err := n.ObservePods(t.Context(), manifests); err != nil || len(got) != 1 || got[0].WasOOMKilled != want {
			t.Errorf("after the exit reason %s, got %+v, %v", reason, got, err)
		}
		if got, err := n.ObservePods(t.Context(), manifests); err != nil || len(got) != 1 || got[0].WasOOMKilled {
			t.Errorf("without another restart, got %+v, %v", got, err)
		}
	}
}
