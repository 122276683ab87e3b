package health

import (
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/kubeconfig"
	"github.com/perch-gitops/perch/sync/kubelet"
)

func TestNode_HasJoined(t *testing.T) {
	t.Parallel()
	pending := podOf("u1", "", "", false)
	pending.Annotations = map[string]string{kubelet.AnnotationConfigSource: kubelet.ConfigSourceAPI}
	for name, test := range map[string]struct {
		// status is zero if the kubelet has no kubeconfig.
		status     int
		serverName string
		sandboxes  []*criv1.PodSandbox
		pods       []*corev1.Pod
		want       bool
	}{
		"the server answers":                    {status: http.StatusOK, want: true},
		"the server denies the request":         {status: http.StatusUnauthorized, want: true},
		"the server is not ready":               {status: http.StatusInternalServerError, want: true},
		"the proxy has no upstream":             {status: http.StatusBadGateway},
		"the proxy leads to another program":    {status: http.StatusUnauthorized, serverName: "kubernetes"},
		"a standalone kubelet has a static Pod": {sandboxes: sandboxFrom(kubelet.ConfigSourceFile, time.Now())},
		"an earlier kubelet started a workload": {sandboxes: sandboxFrom(kubelet.ConfigSourceAPI, time.Unix(1, 0)), want: true},
		"a workload has no sandbox yet":         {pods: []*corev1.Pod{pending}, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t, &fakeKubelet{pods: test.pods}, &runtime{sandboxes: test.sandboxes}, Config{})
			file := filepath.Join(t.TempDir(), "kubelet.conf")
			n.kubeconfigPath = func() string { return file }
			if test.status != 0 {
				server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(test.status) }))
				defer server.Close()
				ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
				data, err := kubeconfig.Encode(kubeconfig.Cluster{Server: server.URL, TLSServerName: test.serverName, CertificateAuthorityData: ca}, kubeconfig.User{})
				if err := errors.Join(err, os.WriteFile(file, data, 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			if got := n.HasJoined(t.Context()); got != test.want {
				t.Errorf("HasJoined() = %t, want %t", got, test.want)
			}
		})
	}
}
