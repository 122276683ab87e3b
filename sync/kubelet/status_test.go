package kubelet

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestPodWatch_KeepsALostStatusOnlyIfItWasReady(t *testing.T) {
	for _, ready := range []corev1.ConditionStatus{corev1.ConditionTrue, corev1.ConditionFalse} {
		watch := &PodWatch{changed: make(chan struct{}, 1)}
		watch.replacePods([]*corev1.Pod{{Status: corev1.PodStatus{Phase: corev1.PodRunning, Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: ready}}}}})
		watch.replacePods([]*corev1.Pod{{Status: corev1.PodStatus{Phase: corev1.PodPending}}})
		if pods, err := watch.PodsByName("", ""); err != nil || IsStatusMissing(pods[0]) != (ready == corev1.ConditionFalse) {
			t.Errorf("after Ready=%s: got %v, %v", ready, pods, err)
		}
	}
}
