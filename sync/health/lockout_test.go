package health

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/kubeconfig"
)

// apiServerScript holds the responses of an API server.
type apiServerScript struct {
	readyz, node        int
	nodeUID, serviceUID string
	// isUntrusted removes the CA from the kubelet's kubeconfig, and isUnverified turns off its verification.
	isUntrusted, isUnverified bool
}

func (s apiServerScript) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	uid := s.serviceUID
	switch request.URL.Path {
	case "/readyz":
		w.WriteHeader(s.readyz)
	case kubeapi.KubernetesServicePath:
	default:
		w.WriteHeader(s.node)
		uid = s.nodeUID
	}
	_, _ = fmt.Fprintf(w, `{"metadata": {"uid": %q}}`, uid)
}

// newNodeWithAPIServer returns a node with a ready Pod, and the desired state that names this Pod as the API server.
func newNodeWithAPIServer(t *testing.T, script apiServerScript) (*Node, DesiredState) {
	t.Helper()
	server := httptest.NewTLSServer(script)
	t.Cleanup(server.Close)
	address, err := url.Parse(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "kubelet.conf")
	cluster := kubeconfig.Cluster{Server: server.URL, InsecureSkipTLSVerify: script.isUnverified}
	if !script.isUntrusted {
		cluster.CertificateAuthorityData = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	}
	data, err := kubeconfig.Encode(cluster, kubeconfig.User{Token: "kubelet"})
	if err := errors.Join(err, os.WriteFile(file, data, 0o600)); err != nil {
		t.Fatal(err)
	}
	k := &fakeKubelet{pods: []*corev1.Pod{podOf("u2", "d2", "2", true)}}
	n := ignoreReportTimeouts(newTestNode(t, k, &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}}, Config{}))
	n.kubeconfigPath = func() string { return file }
	return n, DesiredState{Running: wanted(t, fmt.Sprintf(`, "command": ["kube-apiserver", "--secure-port=%s"]`, address.Port()))}
}

func TestNode_FindsALockedOutKubelet(t *testing.T) {
	t.Parallel()
	const ok = http.StatusOK
	for name, test := range map[string]struct {
		script apiServerScript
		want   string
	}{
		"it gets the same Node":                              {apiServerScript{readyz: ok, node: ok, nodeUID: "node", serviceUID: "service"}, ""},
		"it is forbidden":                                    {apiServerScript{readyz: ok, node: http.StatusForbidden}, "locked out"},
		"it is not authenticated":                            {apiServerScript{readyz: ok, node: http.StatusUnauthorized}, "locked out"},
		"it rejects the certificate":                         {apiServerScript{readyz: ok, node: ok, nodeUID: "node", isUntrusted: true}, "locked out"},
		"it finds an empty cluster":                          {apiServerScript{readyz: ok, node: http.StatusNotFound, serviceUID: "other"}, "another cluster"},
		"it has joined another cluster":                      {apiServerScript{readyz: ok, node: ok, nodeUID: "other", serviceUID: "other"}, "another cluster"},
		"an operator has deleted a Node":                     {apiServerScript{readyz: ok, node: http.StatusNotFound, serviceUID: "service"}, ""},
		"its credential is not sent to an unverified server": {apiServerScript{readyz: ok, node: http.StatusForbidden, isUnverified: true}, ""},
		"it gets no definite answer":                         {apiServerScript{readyz: ok, node: http.StatusTooManyRequests}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n, desired := newNodeWithAPIServer(t, test.script)
			desired.KubeletView = &kubeapi.KubeletView{NodeUID: "node", ServiceUID: "service"}
			o := n.newObserver(t.Context())
			defer o.stop()
			o.watch.WaitForSync(t.Context())
			_, err := n.observe(t.Context(), desired, o)
			if (err == nil) != (test.want == "") || !strings.Contains(fmt.Sprint(err), test.want) || errors.As(err, new(*permanentError)) {
				t.Errorf("first observation: %v, want a temporary %q", err, test.want)
			}
			o.lockout.since = o.lockout.since.Add(-lockoutTimeout)
			if _, err := n.observe(t.Context(), desired, o); errors.As(err, new(*permanentError)) != (test.want != "") {
				t.Errorf("observation after %s: %v, want a permanent %q", lockoutTimeout, err, test.want)
			}
			report, err := n.Report(t.Context(), desired.Running)
			if err != nil || (report.Lockout != nil) != (test.want == "locked out") {
				t.Errorf("reported lockout = %+v, %v", report.Lockout, err)
			}
		})
	}
	t.Run("denials do not count before the API server is ready", func(t *testing.T) {
		t.Parallel()
		n, desired := newNodeWithAPIServer(t, apiServerScript{readyz: http.StatusInternalServerError, node: http.StatusForbidden})
		desired.KubeletView = &kubeapi.KubeletView{NodeUID: "node"}
		o := n.newObserver(t.Context())
		defer o.stop()
		o.watch.WaitForSync(t.Context())
		if _, err := n.observe(t.Context(), desired, o); err == nil || strings.Contains(err.Error(), "locked out") {
			t.Errorf("observation: %v, want an API server that is not ready", err)
		}
	})
}

func TestNode_ReadKubeletView(t *testing.T) {
	t.Parallel()
	n, desired := newNodeWithAPIServer(t, apiServerScript{node: http.StatusOK, nodeUID: "node", serviceUID: "service"})
	if view := n.ReadKubeletView(t.Context(), desired.Running); view == nil || *view != (kubeapi.KubeletView{NodeUID: "node", ServiceUID: "service"}) {
		t.Errorf("view = %+v, want both UIDs", view)
	}
	n, desired = newNodeWithAPIServer(t, apiServerScript{node: http.StatusForbidden})
	if view := n.ReadKubeletView(t.Context(), desired.Running); view != nil {
		t.Errorf("view of a kubelet that is locked out already = %+v, want none", view)
	}
}
