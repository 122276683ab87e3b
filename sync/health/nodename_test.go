package health

import (
	"errors"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/testing/kubelettest"
	"github.com/perch-gitops/perch/sync/kubelet"
)

func TestNothingIsBegunUnderAnotherNameThanTheKubelets(t *testing.T) {
	podAt := func(node string) *corev1.Pod {
		pod := podOf("u", "d", "1", true)
		pod.Spec.NodeName = node
		return pod
	}
	sandboxAt := func(node string) *criv1.PodSandbox {
		return &criv1.PodSandbox{Id: node, Labels: map[string]string{kubelet.LabelPodName: "etcd-" + node}, Annotations: map[string]string{kubelet.AnnotationConfigSource: "file"}}
	}
	for _, c := range []struct {
		name      string
		kubelet   *fakeKubelet // nil: one without a Pods API
		pods      *corev1.Pod  // of such a one, by its /pods
		sandboxes []*criv1.PodSandbox
		want      string // part of the error; empty: none
	}{
		{name: "the same name", kubelet: &fakeKubelet{pods: []*corev1.Pod{podAt("n")}}, sandboxes: []*criv1.PodSandbox{sandboxAt("n")}},
		{name: "another one by the Pods API", kubelet: &fakeKubelet{pods: []*corev1.Pod{podAt("cp-1")}}, want: "set node.name: cp-1 in"},
		{name: "another one by /pods", pods: podAt("cp-1"), want: "set node.name: cp-1 in"},
		{name: "another one by the sandboxes", sandboxes: []*criv1.PodSandbox{sandboxAt("cp-1")}, want: "static Pod etcd-cp-1 does not end with n"},
		{name: "another one while the Pods API is shut", kubelet: &fakeKubelet{shut: true}, sandboxes: []*criv1.PodSandbox{sandboxAt("cp-1")}, want: "static Pod etcd-cp-1"},
		{name: "the node was renamed just now", sandboxes: []*criv1.PodSandbox{sandboxAt("old"), sandboxAt("n")}},
		{name: "no Pod", kubelet: &fakeKubelet{}},
	} {
		t.Run(c.name, func(t *testing.T) {
			config := Config{}
			if c.pods != nil {
				config.KubeletAPI = podsServer(t, kubelettest.NewAuthority(t), kubelettest.PodList(c.pods))
			}
			err := newTestNode(t, c.kubelet, &runtime{sandboxes: c.sandboxes}, config).CheckReachable(t.Context(), nil)
			if c.want == "" && err != nil || c.want != "" && (!errors.Is(err, ErrNodeNameMismatch) || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %v, want %s", err, c.want)
			}
		})
	}
}

// The first Pod of a node is the first to say its name. It is not to be blamed for that.
func TestAPodIsFoundByTheKubeletsNameForTheNode(t *testing.T) {
	t.Parallel()
	pod, sandbox := podOf("u2", "d2", "2", true), sandboxOf("u2", "d2", "2")
	pod.Name, pod.Spec.NodeName, sandbox.Labels[kubelet.LabelPodName] = "etcd-cp-1", "cp-1", "etcd-cp-1"
	n := newTestNode(t, &fakeKubelet{pods: []*corev1.Pod{pod}}, &runtime{sandboxes: []*criv1.PodSandbox{sandbox}}, Config{Deadline: 5 * time.Minute, FileCheckFrequency: time.Second})
	if err := n.Wait(t.Context(), DesiredState{Running: wanted(t, "")}); err != nil {
		t.Error(err)
	}
}

func TestAnEndpointMayBeAPathAlone(t *testing.T) {
	for given, want := range map[string]string{"/run/crio/crio.sock": "unix:///run/crio/crio.sock", "unix:///run/crio/crio.sock": "unix:///run/crio/crio.sock", "": ""} {
		if got := kubelet.NormalizeEndpoint(given); got != want {
			t.Errorf("%q: %q", given, got)
		}
	}
	n := newTestNode(t, nil, &runtime{}, Config{})
	n.config.PodsAPI, n.config.CRI = "/none", strings.TrimPrefix(n.config.CRI, "unix://")
	again, err := New(n.config)
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close() //nolint:errcheck // the test is over
	if _, err := again.client.ListReadySandboxes(t.Context()); err != nil {
		t.Error(err)
	}
}
