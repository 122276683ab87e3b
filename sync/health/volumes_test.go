package health

import (
	"slices"
	"testing"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
)

func TestWhichFoldersSandboxesMayMount(t *testing.T) {
	ready, ending := sandboxOf("u2", "d2", "2"), sandboxOf("u1", "d1", "1")
	ready.Annotations["perch/volumes"] = "b c"
	ending.Annotations["perch/volumes"], ending.State = "a", criv1.PodSandboxState_SANDBOX_NOTREADY
	n := newTestNode(t, nil, &runtime{sandboxes: []*criv1.PodSandbox{ready, ending, sandboxOf("u3", "d3", "3")}}, Config{})
	if got, err := n.VolumesInUse(t.Context()); !slices.Equal(got, []string{"b", "c", "a"}) || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}
