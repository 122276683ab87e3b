package health

import (
	"cmp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/sync/kubelet"
)

func TestNode_ReportsATemporaryPodThatCannotStart(t *testing.T) {
	for name, test := range map[string]struct {
		pod        *corev1.Pod
		sandboxAge time.Duration
		want       string
	}{
		"a container that is being created":    {pod: waitingPod("ContainerCreating", "")},
		"a container that cannot be created":   {pod: waitingPod("CreateContainerError", "no such mount"), want: "no such mount"},
		"an image that cannot be pulled":       {pod: waitingPod("ErrImagePull", "not found"), want: "ErrImagePull"},
		"a new sandbox without a Pod status":   {sandboxAge: time.Second},
		"an old sandbox that has no container": {sandboxAge: 2 * createTimeout, want: "has created no container"},
	} {
		t.Run(name, func(t *testing.T) {
			k := &fakeKubelet{}
			if test.pod != nil {
				k.pods = []*corev1.Pod{test.pod}
			}
			sandbox := sandboxOf("u2", "d2", "2")
			sandbox.CreatedAt = time.Now().Add(-test.sandboxAge).UnixNano()
			n := newTestNode(t, k, &runtime{sandboxes: []*criv1.PodSandbox{sandbox}}, Config{})
			err := n.TemporaryPods.CheckCanStart(t.Context(), wanted(t, "")[0])
			if (err == nil) != (test.want == "") || (err != nil && !strings.Contains(err.Error(), test.want)) {
				t.Errorf("CheckCanStart() = %v, want %q", err, test.want)
			}
		})
	}
}

func TestTemporaryPods_ObserveStart(t *testing.T) {
	rejected := waitingPod("", "")
	rejected.Status = corev1.PodStatus{Phase: corev1.PodFailed, Reason: "SysctlForbidden", Message: "forbidden sysctl"}
	for name, test := range map[string]struct {
		pod        *corev1.Pod
		hasSandbox bool
		container  string
		want       kubelet.StartProgress
	}{
		"a Pod that the kubelet has not read": {},
		"a Pod without a sandbox":             {pod: waitingPod("ContainerCreating", ""), want: kubelet.StartProgress{IsListed: true}},
		"a sandbox without a Pod status":      {hasSandbox: true, want: kubelet.StartProgress{HasSandbox: true}},
		"a container that cannot be created": {
			pod:  waitingPod("CreateContainerError", `time="12:00" level=error no such mount`),
			want: kubelet.StartProgress{IsListed: true, Reason: "CreateContainerError", Message: "no such mount"},
		},
		"the error of another container": {
			pod: waitingPod("CreateContainerError", "no such mount"), container: "other", want: kubelet.StartProgress{IsListed: true},
		},
		"a rejected Pod": {
			pod: rejected, want: kubelet.StartProgress{IsListed: true, IsRejected: true, Reason: "SysctlForbidden", Message: "forbidden sysctl"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			k, r := &fakeKubelet{}, &runtime{}
			if test.pod != nil {
				k.pods = []*corev1.Pod{test.pod}
			}
			if test.hasSandbox {
				r.sandboxes = []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}
			}
			container := cmp.Or(test.container, waitingPod("", "").Status.ContainerStatuses[0].Name)
			got := newTestNode(t, k, r, Config{}).TemporaryPods.ObserveStart(t.Context(), wanted(t, "")[0], container)
			if got != test.want {
				t.Errorf("ObserveStart() = %+v, want %+v", got, test.want)
			}
		})
	}
}
