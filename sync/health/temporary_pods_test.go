package health

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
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
