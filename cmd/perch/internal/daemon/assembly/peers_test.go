package assembly

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/testing/fakes"
)

// handlerTransport delivers every request to a handler.
type handlerTransport struct{ http.Handler }

func (h handlerTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	recorder := httptest.NewRecorder()
	h.ServeHTTP(recorder, httptest.NewRequestWithContext(request.Context(), request.Method, request.URL.String(), nil))
	return recorder.Result(), nil
}

func TestNode_FindsAPIServersThroughTheNodes(t *testing.T) {
	cluster := fakes.NewCluster("cp-1", "cp-2", "etcd-1")
	for _, name := range []string{"cp-1", "cp-2"} {
		cluster.Patch(fakes.NodesPath+"/"+name, map[string]any{"metadata": map[string]any{"labels": map[string]any{"node-role.kubernetes.io/control-plane": ""}}})
	}
	n := &Node{options: Options{Dependencies: Dependencies{ClusterTransport: handlerTransport{cluster}, PeerTransport: handlerTransport{http.NotFoundHandler()}}}}
	n.config.Node.Name = "cp-1"
	n.config.State.Dir = t.TempDir()
	n.config.Kubernetes = config.Kubernetes{Kubeconfig: "unused", Coordination: config.CoordinationRequired}
	server := &corev1.Pod{Spec: corev1.PodSpec{HostNetwork: true, Containers: []corev1.Container{{Command: []string{"kube-apiserver"}}}}}

	n.newPeerTracker().Observe(t.Context(), []*corev1.Pod{server})
	if urls := n.config.ListPeerAPIServers("6443"); !slices.Equal(urls, []string{"https://192.0.2.2:6443"}) {
		t.Errorf("ListPeerAPIServers() = %q, want that of cp-2", urls)
	}
}
