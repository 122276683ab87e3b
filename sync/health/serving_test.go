package health

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
)

func TestNode_ReportsOnlyTheNewAPIServerAsReady(t *testing.T) {
	t.Parallel()
	current := sandboxOf("u2", "d2", "2")
	previous := sandboxOf("u1", "d1", "1")
	for name, test := range map[string]struct {
		status     int
		isPodReady bool
		sandboxes  []*criv1.PodSandbox
		want       bool
	}{
		"it serves although its probe fails":        {http.StatusOK, false, []*criv1.PodSandbox{current}, true},
		"it has no probe and is not ready":          {http.StatusInternalServerError, true, []*criv1.PodSandbox{current}, false},
		"it needs credentials and its probe passes": {http.StatusUnauthorized, true, []*criv1.PodSandbox{current}, true},
		"it needs credentials and its probe fails":  {http.StatusUnauthorized, false, []*criv1.PodSandbox{current}, false},
		"its predecessor responds":                  {http.StatusOK, false, []*criv1.PodSandbox{previous}, false},
		"its predecessor may be the one to respond": {http.StatusOK, true, []*criv1.PodSandbox{current, previous}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(test.status) }))
			defer server.Close()
			address, err := url.Parse(server.URL)
			if err != nil {
				t.Fatal(err)
			}
			k := &fakeKubelet{pods: []*corev1.Pod{podOf("u2", "d2", "2", test.isPodReady)}}
			n := newTestNode(t, k, &runtime{sandboxes: test.sandboxes}, Config{})
			isReported := false
			desired := DesiredState{
				Running:          wanted(t, fmt.Sprintf(`, "command": ["kube-apiserver", "--secure-port=%s"]`, address.Port())),
				OnAPIServerReady: func() { isReported = true },
			}
			o := n.newObserver(t.Context())
			defer o.stop()
			o.watch.WaitForSync(t.Context())
			if _, err := n.observe(t.Context(), desired, o); isReported != test.want {
				t.Errorf("reported as ready: %t, want %t (%v)", isReported, test.want, err)
			}
		})
	}
}
