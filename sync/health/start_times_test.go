package health

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/sync/kubelet"
)

func TestNode_ProbeAPIServer(t *testing.T) {
	const running, exited = criv1.ContainerState_CONTAINER_RUNNING, criv1.ContainerState_CONTAINER_EXITED
	for name, tt := range map[string]struct {
		state           criv1.ContainerState
		kubelet, server int
		want            bool
	}{
		"all is well":                    {running, http.StatusOK, http.StatusOK, true},
		"another process has the port":   {exited, http.StatusOK, http.StatusOK, false},
		"the kubelet fails":              {running, http.StatusInternalServerError, http.StatusOK, false},
		"a KMS provider fails":           {running, http.StatusOK, http.StatusInternalServerError, false},
		"the server hides its condition": {running, http.StatusOK, http.StatusUnauthorized, false},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/healthz" {
					w.WriteHeader(tt.server)
				}
			}))
			defer server.Close()
			healthz := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(tt.kubelet) }))
			defer healthz.Close()
			created := time.Unix(1e9, 0)
			n := newTestNode(t, &fakeKubelet{}, &runtime{
				sandboxes:  []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")},
				containers: []*criv1.Container{{State: tt.state, CreatedAt: created.UnixNano(), Labels: map[string]string{kubelet.LabelContainerName: "main"}}},
			}, Config{Healthz: healthz.URL})
			pods := wanted(t, fmt.Sprintf(`, "command": ["kube-apiserver", "--secure-port=%d"]`, server.Listener.Addr().(*net.TCPAddr).Port))
			if startedAt, isHealthy := n.ProbeAPIServer(t.Context(), pods[0]); isHealthy != tt.want || (isHealthy && !startedAt.Equal(created)) {
				t.Errorf("ProbeAPIServer() = %v, %t, want %t", startedAt, isHealthy, tt.want)
			}
		})
	}
}
