package health

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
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

func TestNode_ListsAllRunningContainers(t *testing.T) {
	newContainer := func(id, name string, createdAt int64, state criv1.ContainerState) *criv1.Container {
		return &criv1.Container{Id: id, CreatedAt: createdAt, State: state, Labels: map[string]string{kubelet.LabelContainerName: name}}
	}
	n := newTestNode(t, &fakeKubelet{}, &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}, containers: []*criv1.Container{
		newContainer("init-1", "init", 1, criv1.ContainerState_CONTAINER_EXITED),
		newContainer("main-1", "main", 2, criv1.ContainerState_CONTAINER_RUNNING),
		newContainer("helper-1", "helper", 3, criv1.ContainerState_CONTAINER_EXITED),
		newContainer("helper-2", "helper", 4, criv1.ContainerState_CONTAINER_RUNNING),
	}}, Config{})
	pods := wanted(t, "")
	if ids, err := n.ListContainerIDs(t.Context(), pods); err != nil || !slices.Equal(ids, []string{"helper-2", "main-1"}) {
		t.Errorf("ListContainerIDs() = %q, %v; want both running containers", ids, err)
	}
	if starts, err := n.StartTimes(t.Context(), pods); err != nil || starts[pods[0].File].ID != "main-1" {
		t.Errorf("StartTimes() = %v, %v; want the older one", starts, err)
	}
}

func TestNode_IsContainerDown(t *testing.T) {
	newContainer := func(name string, state criv1.ContainerState) *criv1.Container {
		return &criv1.Container{State: state, Labels: map[string]string{kubelet.LabelContainerName: name}}
	}
	running := newContainer("main", criv1.ContainerState_CONTAINER_RUNNING)
	exited := newContainer("main", criv1.ContainerState_CONTAINER_EXITED)
	sidecar := newContainer("sidecar", criv1.ContainerState_CONTAINER_RUNNING)
	for name, tt := range map[string]struct {
		containers []*criv1.Container
		// failedRequest is the request to the runtime that gets no response.
		failedRequest string
		want          bool
	}{
		"it is running":                   {containers: []*criv1.Container{running}},
		"it has exited":                   {containers: []*criv1.Container{exited}, want: true},
		"only a sidecar is running":       {containers: []*criv1.Container{exited, sidecar}, want: true},
		"it could not be created":         {want: true},
		"its state is unknown":            {containers: []*criv1.Container{newContainer("main", criv1.ContainerState_CONTAINER_UNKNOWN)}},
		"the sandboxes cannot be listed":  {failedRequest: "ListPodSandbox"},
		"the containers cannot be listed": {failedRequest: "ListContainers"},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			onRequest := func(method string) {
				if method == tt.failedRequest {
					cancel()
					<-t.Context().Done()
				}
			}
			sandboxes := []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}
			n := newTestNode(t, &fakeKubelet{}, &runtime{sandboxes: sandboxes, containers: tt.containers, asked: onRequest}, Config{})
			if got := n.IsContainerDown(ctx, wanted(t, "")[0], "main"); got != tt.want {
				t.Errorf("IsContainerDown() = %t, want %t", got, tt.want)
			}
		})
	}
}
