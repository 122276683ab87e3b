package health

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/sync/kubelet"
)

func TestAPodThatTheStaticPodURLDefinesTooIsFound(t *testing.T) {
	config := Config{StaticPodURL: "http://u.test/pods"}
	from := func(source string) *corev1.Pod {
		pod := podOf("u1", "", "", true)
		pod.Annotations = map[string]string{kubelet.AnnotationConfigSource: source}
		return pod
	}
	sandbox := sandboxOf("u1", "", "")
	sandbox.Annotations = map[string]string{kubelet.AnnotationConfigSource: kubelet.ConfigSourceURL}
	for name, tt := range map[string]struct {
		kubelet *fakeKubelet
		runtime runtime
		config  Config
		found   bool
	}{
		"one that runs":                    {&fakeKubelet{pods: []*corev1.Pod{from(kubelet.ConfigSourceURL)}}, runtime{}, config, true},
		"one that waits":                   {&fakeKubelet{hidden: []*corev1.Pod{from(kubelet.ConfigSourceURL)}}, runtime{}, config, true},
		"one of a kubelet that shows none": {nil, runtime{sandboxes: []*criv1.PodSandbox{sandbox}}, config, true},
		"one of a file":                    {&fakeKubelet{pods: []*corev1.Pod{from("file")}}, runtime{}, config, false},
		"a kubelet that reads no URL":      {&fakeKubelet{pods: []*corev1.Pod{from(kubelet.ConfigSourceURL)}}, runtime{}, Config{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t, tt.kubelet, &tt.runtime, tt.config)
			found, err := n.FindURLConflicts(t.Context(), wanted(t, ""))
			if err != nil || len(found) > 0 != tt.found {
				t.Errorf("%v, %v", found, err)
			}
		})
	}
}

func TestAStaticPodURLThatMayKeepTheKubeletWaitingIsNamed(t *testing.T) {
	n := newTestNode(t, &fakeKubelet{shut: true}, &runtime{}, Config{StaticPodURL: "http://user:secret@u.test/pods?token=secret"})
	err := n.CheckReachable(t.Context(), nil)
	if !errors.Is(err, ErrKubeletInitializing) || !strings.Contains(err.Error(), "staticPodURL http://u.test/pods ") || strings.Contains(err.Error(), "secret") {
		t.Error(err)
	}
}

func TestAReportHasThePodsOfTheStaticPodURL(t *testing.T) {
	t.Parallel()
	pod := podOf("u1", "", "", true)
	pod.Annotations = map[string]string{kubelet.AnnotationConfigSource: kubelet.ConfigSourceURL}
	config := Config{StaticPodURL: "http://user:secret@u.test/pods?token=secret"}
	for name, tt := range map[string]struct {
		kubelet fakeKubelet
		config  Config
		want    string // address, whether it was heard, and the Pods
	}{
		"one that was heard":     {fakeKubelet{pods: []*corev1.Pod{pod}}, config, "http://u.test/pods true [kube-system/etcd-n]"},
		"one that has no Pods":   {fakeKubelet{}, config, "http://u.test/pods true []"},
		"one that was not heard": {fakeKubelet{shut: true}, config, "http://u.test/pods false []"},
		"none":                   {fakeKubelet{}, Config{}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			report, err := ignoreReportTimeouts(newTestNode(t, &tt.kubelet, &runtime{}, tt.config)).Report(t.Context(), nil)
			if err != nil {
				t.Fatal(err)
			}
			got := ""
			if from := report.StaticPodURL; from != nil {
				got = fmt.Sprint(from.Address, " ", from.Healthy, " ", from.Pods)
			}
			if got != tt.want {
				t.Errorf("%q, want %q", got, tt.want)
			}
		})
	}
}
