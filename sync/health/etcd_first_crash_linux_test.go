package health

import (
	"errors"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
)

func TestNode_ToleratesACrashOfEtcdAfterARestartOfTheKubelet(t *testing.T) {
	t.Parallel()
	for name, hasRestarted := range map[string]bool{"the kubelet has restarted": true, "it is still the same": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pods := wanted(t, `, "command": ["etcd"]`)
			container := newNamedContainer(pods[0].Pod.Spec.Containers[0].Name, criv1.ContainerState_CONTAINER_EXITED)
			cri := &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}, containers: []*criv1.Container{container}, exitCode: 1}
			n := newTestNode(t, &fakeKubelet{pods: []*corev1.Pod{podOf("u2", "d2", "2", false)}}, cri, Config{Deadline: time.Nanosecond})
			first := n.KubeletProcess()
			if hasRestarted {
				first.StartTime--
			}
			err := n.Wait(t.Context(), DesiredState{Running: pods, FailsOnExit: pods[0].File, Kubelet: first})
			if unhealthy, ok := errors.AsType[*UnhealthyError](err); !ok || unhealthy.IsPermanent == hasRestarted {
				t.Errorf("Wait() = %v, want a permanent failure: %t", err, !hasRestarted)
			}
		})
	}
}
