package health

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/sync/kubelet"
)

// useKubeconfig gives the node's kubelet an API server that responds with a status.
func useKubeconfig(t *testing.T, n *Node, status int32) {
	t.Helper()
	url, _ := apiServerThat(t, status)
	path := kubeconfigFor(t, url)
	n.kubeconfigPath = func() string { return path }
}

func serveStaticPodURL(t *testing.T, status int) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
	t.Cleanup(server.Close)
	return server.URL
}

// sandboxFrom returns a sandbox of a Pod from a source. In these tests, the kubelet is the test process.
func sandboxFrom(source string, createdAt time.Time) []*criv1.PodSandbox {
	sandbox := sandboxOf("u1", "", "")
	sandbox.Annotations = map[string]string{kubelet.AnnotationConfigSource: source}
	sandbox.CreatedAt = createdAt.UnixNano()
	return []*criv1.PodSandbox{sandbox}
}

func TestCheckReachable_InfersStateOfOlderKubelet(t *testing.T) {
	t.Parallel()
	const up, down = http.StatusOK, http.StatusInternalServerError
	now := time.Now()
	yesterday := now.Add(-24 * time.Hour)
	apiPod := podOf("u1", "", "", true)
	apiPod.Annotations = map[string]string{kubelet.AnnotationConfigSource: kubelet.ConfigSourceAPI}
	for name, test := range map[string]struct {
		kubeletAPIServer, localAPIServer int32
		staticPodURL                     int
		sandboxes                        []*criv1.PodSandbox
		podsAPI                          *fakeKubelet
		version                          string
		wantInitializing                 bool
	}{
		"worker with API server":            {kubeletAPIServer: up},
		"worker without API server":         {kubeletAPIServer: down, wantInitializing: true},
		"load balancer down":                {kubeletAPIServer: down, localAPIServer: up, wantInitializing: true},
		"only the local API server down":    {kubeletAPIServer: up, localAPIServer: down},
		"sandbox from this kubelet":         {kubeletAPIServer: down, sandboxes: sandboxFrom(kubelet.ConfigSourceAPI, now)},
		"sandbox from an earlier kubelet":   {kubeletAPIServer: down, sandboxes: sandboxFrom(kubelet.ConfigSourceAPI, yesterday), wantInitializing: true},
		"sandbox of a static Pod":           {kubeletAPIServer: down, sandboxes: sandboxFrom(kubelet.ConfigSourceFile, now), wantInitializing: true},
		"URL responds":                      {kubeletAPIServer: up, staticPodURL: up},
		"URL requires a header":             {kubeletAPIServer: up, staticPodURL: http.StatusUnauthorized},
		"URL not found":                     {kubeletAPIServer: up, staticPodURL: http.StatusNotFound, wantInitializing: true},
		"URL responded earlier":             {kubeletAPIServer: up, staticPodURL: down, sandboxes: sandboxFrom(kubelet.ConfigSourceURL, now)},
		"alpha Pods API":                    {kubeletAPIServer: down, podsAPI: &fakeKubelet{}, version: "v1.36.3", wantInitializing: true},
		"alpha Pods API with a regular Pod": {kubeletAPIServer: down, podsAPI: &fakeKubelet{pods: []*corev1.Pod{apiPod}}, version: "v1.36.3"},
		"beta Pods API":                     {kubeletAPIServer: down, podsAPI: &fakeKubelet{}, version: "v1.37.0"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var config Config
			if test.localAPIServer != 0 {
				config.APIServer, _ = apiServerThat(t, test.localAPIServer)
			}
			if test.staticPodURL != 0 {
				config.StaticPodURL = serveStaticPodURL(t, test.staticPodURL)
			}
			n := newTestNode(t, test.podsAPI, &runtime{sandboxes: test.sandboxes}, config)
			n.kubeletVersion = func(context.Context) (string, error) { return test.version, nil }
			useKubeconfig(t, n, test.kubeletAPIServer)
			var want error
			if test.wantInitializing {
				want = ErrKubeletInitializing
			}
			if err := n.CheckReachable(t.Context(), nil); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		})
	}
}

func TestObserveKubelet_RequiresAllSourcesOfKubelet(t *testing.T) {
	t.Parallel()
	const up, down = http.StatusOK, http.StatusInternalServerError
	for name, test := range map[string]struct {
		kubeletAPIServer int32
		staticPodURL     int
		podsAPI          *fakeKubelet
		want             bool
	}{
		"all respond":        {kubeletAPIServer: up, staticPodURL: up, want: true},
		"alpha Pods API":     {kubeletAPIServer: up, staticPodURL: up, podsAPI: &fakeKubelet{}, want: true},
		"load balancer down": {kubeletAPIServer: down, staticPodURL: up},
		"URL down":           {kubeletAPIServer: up, staticPodURL: down},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			local, _ := apiServerThat(t, up)
			n := newTestNode(t, test.podsAPI, &runtime{}, Config{APIServer: local, StaticPodURL: serveStaticPodURL(t, test.staticPodURL)})
			n.kubeletVersion = func(context.Context) (string, error) { return "v1.36.3", nil }
			useKubeconfig(t, n, test.kubeletAPIServer)
			n.ObserveKubelet(t.Context(), nil)
			n.sources.contact.readySince = n.sources.contact.readySince.Add(-minAPIServerUptime)
			n.ObserveKubelet(t.Context(), nil)
			useKubeconfig(t, n, down)
			if err := n.CheckReachable(t.Context(), nil); (err == nil) != test.want {
				t.Errorf("got %v during a later outage, want success: %t", err, test.want)
			}
			if report := n.reportStaticPodURL(t.Context()); report.Healthy != test.want {
				t.Errorf("got report %+v, want healthy: %t", report, test.want)
			}
		})
	}
}
