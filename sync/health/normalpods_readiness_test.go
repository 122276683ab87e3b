package health

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/standin"
)

// newOlderWorker returns a node with a responsive API server, a kubelet that does not expose its Pods, and the
// container of a regular Pod.
func newOlderWorker(t *testing.T, container *criv1.Container, config Config) (*Node, *runtime) {
	t.Helper()
	container.Labels[kubelet.LabelPodNamespace] = "kube-system"
	container.Labels[kubelet.LabelPodName] = "dns-x"
	r := &runtime{sandboxes: sandboxFrom(kubelet.ConfigSourceAPI, time.Unix(1, 0)), containers: []*criv1.Container{container}}
	n := newTestNode(t, nil, r, config)
	useKubeconfig(t, n, http.StatusOK)
	return n, r
}

func TestInspectNormalPods_ReadsReadinessFromAPIServer(t *testing.T) {
	t.Parallel()
	rule := standin.Rule{Namespace: "kube-system", Selector: labels.Everything(), UntilReady: true}
	for name, test := range map[string]struct {
		pod           *corev1.Pod
		err           error
		wantRecovered bool
	}{
		"ready":                     {pod: statusOf("c2", true, corev1.ContainerState{}), wantRecovered: true},
		"not ready":                 {pod: statusOf("c2", false, corev1.ContainerState{})},
		"status from before a boot": {pod: statusOf("c1", true, corev1.ContainerState{})},
		"request fails":             {err: errors.New("403 Forbidden")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			getPod := func(_ context.Context, _ string, name types.NamespacedName) (*corev1.Pod, error) {
				if name.String() != "kube-system/dns-x" {
					t.Errorf("requested Pod %s", name)
				}
				return test.pod, test.err
			}
			n, _ := newOlderWorker(t, containerOf("c2", "", runs), Config{GetPod: getPod})
			observed, err := n.NormalPods.InspectNormalPods(t.Context(), rule, true)
			if !errors.Is(err, test.err) || rule.HasRecovered(observed) != test.wantRecovered {
				t.Errorf("got %+v, %v; want recovered: %t", observed, err, test.wantRecovered)
			}
			if err != nil && !strings.Contains(err.Error(), "set kubelet.api") {
				t.Errorf("the error has no advice: %v", err)
			}
		})
	}
}

func TestInspectNormalPods_DistrustsResponseThroughStandIn(t *testing.T) {
	t.Parallel()
	rule := standin.Rule{Namespace: "kube-system", Selector: labels.Everything()}
	check := func(t *testing.T, n *Node, want standin.Observation) {
		t.Helper()
		if got, err := n.NormalPods.InspectNormalPods(t.Context(), rule, true); err != nil || got != want {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
	t.Run("the stand-in keeps running until the kubelet has had time to connect", func(t *testing.T) {
		n, r := newOlderWorker(t, containerOf("c1", "", ended), Config{})
		check(t, n, standin.Observation{})
		if len(r.removed) != 1 {
			t.Errorf("removed containers %v, want the exited one", r.removed)
		}
		n.sources.contact.readySince = n.sources.contact.readySince.Add(-minAPIServerUptime)
		check(t, n, standin.Observation{Active: true})
	})
	t.Run("a container from this kubelet proves that it has connected", func(t *testing.T) {
		container := containerOf("c1", "", ended)
		container.CreatedAt = time.Now().UnixNano()
		n, r := newOlderWorker(t, container, Config{})
		check(t, n, standin.Observation{Active: true})
		if len(r.removed) > 0 {
			t.Errorf("removed containers %v", r.removed)
		}
	})
}
