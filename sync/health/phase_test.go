package health

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/sync/kubelet"
)

func newNamedContainer(name string, state criv1.ContainerState) *criv1.Container {
	return &criv1.Container{State: state, Labels: map[string]string{kubelet.LabelContainerName: name}}
}

func TestNode_ReadPhase(t *testing.T) {
	const running, exited = criv1.ContainerState_CONTAINER_RUNNING, criv1.ContainerState_CONTAINER_EXITED
	pod := wanted(t, "")[0]
	main := pod.Pod.Spec.Containers[0].Name
	for name, tt := range map[string]struct {
		sandbox   *criv1.PodSandbox
		container *criv1.Container
		want      PodPhase
	}{
		"without a sandbox":       {want: PodAbsent},
		"after an init container": {sandboxOf("u2", "d2", "2"), newNamedContainer("init", exited), PodCreating},
		"while it runs":           {sandboxOf("u2", "d2", "2"), newNamedContainer(main, running), PodRunning},
		"while an older one runs": {sandboxOf("u1", "d1", "1"), newNamedContainer(main, running), PodRunning},
		"after its exit":          {sandboxOf("u2", "d2", "2"), newNamedContainer(main, exited), PodExited},
	} {
		t.Run(name, func(t *testing.T) {
			cri := &runtime{}
			if tt.sandbox != nil {
				cri.sandboxes, cri.containers = []*criv1.PodSandbox{tt.sandbox}, []*criv1.Container{tt.container}
			}
			if got := newTestNode(t, &fakeKubelet{}, cri, Config{}).ReadPhase(t.Context(), pod); got != tt.want {
				t.Errorf("ReadPhase() = %d, want %d", got, tt.want)
			}
		})
	}
}

func TestNode_FailsAtTheFirstCrashOfEtcd(t *testing.T) {
	t.Parallel()
	own, old := []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}, []*criv1.PodSandbox{sandboxOf("u1", "d1", "1")}
	for name, tt := range map[string]struct {
		file      string
		sandboxes []*criv1.PodSandbox
		code      int32
		reason    string
		want      bool
	}{
		"it has crashed":             {"etcd.yaml", own, 1, "", true},
		"it has run out of memory":   {"etcd.yaml", own, 137, "OOMKilled", true},
		"it was killed":              {"etcd.yaml", own, 137, "Error", false},
		"it has stopped":             {"etcd.yaml", own, 0, "", false},
		"SIGTERM has ended it":       {"etcd.yaml", own, 143, "", false},
		"its predecessor has ended":  {"etcd.yaml", old, 1, "", false},
		"its predecessor still runs": {"etcd.yaml", slices.Concat(own, old), 1, "", false},
		"the check is patient":       {"", own, 1, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pods := wanted(t, `, "command": ["etcd"]`)
			container := newNamedContainer(pods[0].Pod.Spec.Containers[0].Name, criv1.ContainerState_CONTAINER_EXITED)
			cri := &runtime{sandboxes: tt.sandboxes, containers: []*criv1.Container{container}, exitCode: tt.code, exitReason: tt.reason}
			n := newTestNode(t, &fakeKubelet{pods: []*corev1.Pod{podOf("u2", "d2", "2", false)}}, cri, Config{Deadline: time.Nanosecond})
			err := n.Wait(t.Context(), DesiredState{Running: pods, FailsOnExit: tt.file})
			unhealthy, isUnhealthy := errors.AsType[*UnhealthyError](err)
			hasCrashed := isUnhealthy && unhealthy.IsPermanent && strings.Contains(unhealthy.Reason, "has crashed")
			if err == nil || hasCrashed != tt.want {
				t.Errorf("Wait() = %v, want a failure for a crash: %t", err, tt.want)
			}
		})
	}
}

func TestNode_WaitsForTheFirstContainerOfEtcd(t *testing.T) {
	t.Parallel()
	cri := &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}, exitCode: 1}
	n := newTestNode(t, &fakeKubelet{pods: []*corev1.Pod{podOf("u2", "d2", "2", false)}}, cri, Config{Deadline: time.Nanosecond})
	want := DesiredState{Running: wanted(t, `, "command": ["etcd"]`), FailsOnExit: "etcd.yaml"}
	if err := n.Wait(t.Context(), want); err == nil || strings.Contains(err.Error(), "has crashed") {
		t.Errorf("Wait() = %v, want a timeout", err)
	}
}
