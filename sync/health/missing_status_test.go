package health

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// forgottenPod is the wanted one as the kubelet shows it after it has forgotten how it is.
func forgottenPod() *corev1.Pod {
	pod := podOf("u2", "d2", "2", false)
	pod.Status = corev1.PodStatus{Phase: corev1.PodPending}
	return pod
}

func TestAPodThatTheKubeletHasForgottenIsJudgedByItsContainers(t *testing.T) {
	t.Parallel()
	container := containerOf("c0", "e", runs)
	crashed := containerOf("c9", "e", ended)
	sandbox := []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}
	for _, c := range []struct {
		name      string
		sandboxes []*criv1.PodSandbox
		container *criv1.Container
		want      string // part of what is wrong; empty: nothing
	}{
		{"it runs", sandbox, container, ""},
		{"its container has ended", sandbox, crashed, "is not running"},
		{"it has not begun yet", nil, nil, "is Pending"},
		{"it waits for the one before", []*criv1.PodSandbox{sandboxOf("u1", "d1", "1")}, container, "is Pending"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n := newTestNode(t, &fakeKubelet{pods: []*corev1.Pod{forgottenPod()}}, &runtime{sandboxes: c.sandboxes, containers: []*criv1.Container{c.container}[:len(c.sandboxes)]}, Config{})
			n.limits.baselineTimeout, n.limits.syncTimeout = time.Second, long
			if c.want == "" {
				n.limits.baselineTimeout = long
			}
			set := wanted(t, "")
			unhealthy, err := n.UnhealthyPods(t.Context(), set)
			if got := unhealthy["etcd.yaml"]; err != nil || (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
				t.Errorf("before a change: %q, %v, want %q", got, err, c.want)
			}
			admitted := len(c.sandboxes) > 0 && c.sandboxes[0].Id == "u2"
			if uid, err := n.UpdatableUID(t.Context(), set[0]); (err == nil) != admitted || admitted && uid != "u2" {
				t.Errorf("the Pod to update in place: %q, %v", uid, err)
			}
		})
	}
}
