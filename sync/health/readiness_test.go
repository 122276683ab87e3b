package health

import (
	"cmp"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/kubeconfig"
)

// startReadyz starts a server that gives anonymous requests one status, and those with a credential another.
func startReadyz(t *testing.T, anonymous, authenticated int, body string) (server *httptest.Server, cluster kubeconfig.Cluster) {
	t.Helper()
	server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status := anonymous
		if r.Header.Get("Authorization") != "" {
			status = authenticated
		}
		if w.WriteHeader(status); status == http.StatusInternalServerError {
			_, _ = fmt.Fprint(w, body)
		}
	}))
	t.Cleanup(server.Close)
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	return server, kubeconfig.Cluster{Server: server.URL, CertificateAuthorityData: authority}
}

func TestClusterProber_ReadReadiness(t *testing.T) {
	const listing = "[+]ping ok\n[-]etcd failed: reason withheld\n[-]poststarthook/rbac/bootstrap-roles failed: reason withheld\nreadyz check failed\n"
	checks := []string{"etcd", "poststarthook/rbac/bootstrap-roles"}
	current, previous := sandboxOf("u2", "d2", "2"), sandboxOf("u1", "d1", "1")
	current.Id = "current"
	for name, test := range map[string]struct {
		anonymous, authenticated int
		body                     string
		sandboxes                []*criv1.PodSandbox
		hasExited                bool

		wantChecks           []string
		wantReady, wantError bool
	}{
		"it is ready":                  {anonymous: 200, wantReady: true},
		"it fails checks":              {anonymous: 500, body: listing, wantChecks: checks},
		"only the kubelet may ask":     {anonymous: 401, authenticated: 500, body: listing, wantChecks: checks},
		"it fails without a list":      {anonymous: 500, wantError: true},
		"nobody may ask":               {anonymous: 401, authenticated: 403},
		"its container has exited":     {anonymous: 500, body: listing, hasExited: true},
		"its predecessor responds":     {anonymous: 500, body: listing, sandboxes: []*criv1.PodSandbox{previous}},
		"its predecessor may still do": {anonymous: 500, body: listing, sandboxes: []*criv1.PodSandbox{current, previous}},
	} {
		t.Run(name, func(t *testing.T) {
			server, cluster := startReadyz(t, test.anonymous, test.authenticated, test.body)
			r := &runtime{sandboxes: test.sandboxes}
			if r.sandboxes == nil {
				r.sandboxes = []*criv1.PodSandbox{current}
			}
			if !test.hasExited {
				r.containers = []*criv1.Container{{Id: "c", PodSandboxId: current.Id, Metadata: &criv1.ContainerMetadata{Name: "c"}}}
			}
			n := newTestNode(t, &fakeKubelet{}, r, Config{})
			n.kubeconfigPath = newProber(t, cluster).kubeconfigPath
			installed := wanted(t, fmt.Sprintf(`, "command": ["kube-apiserver", "--secure-port=%s"]`, parseURL(server.URL).Port()))

			got := n.ClusterProber.ReadReadiness(t.Context(), installed[0])
			isReady := got.Sandbox == current.Id && !got.IsUnready()
			if !slices.Equal(got.FailedChecks, test.wantChecks) || isReady != test.wantReady || (got.Err != nil) != test.wantError {
				t.Errorf("ReadReadiness() = %+v, want %+v", got, test)
			}
		})
	}
}

func TestClusterProber_MayHaveReadyPeer(t *testing.T) {
	ready, cluster := startReadyz(t, http.StatusOK, http.StatusOK, "")
	unready, _ := startReadyz(t, http.StatusInternalServerError, http.StatusInternalServerError, "")
	denying, _ := startReadyz(t, http.StatusForbidden, http.StatusForbidden, "")
	down, _ := startReadyz(t, http.StatusOK, http.StatusOK, "")
	down.Close()
	for name, test := range map[string]struct {
		peers       []string
		endpoint    string
		isUntrusted bool
		want        bool
	}{
		"there is no peer":                     {},
		"the peers are down or unready":        {peers: []string{down.URL, unready.URL}},
		"the endpoint may lead to this server": {endpoint: unready.URL},
		"one peer is ready":                    {peers: []string{down.URL, ready.URL}, want: true},
		"a peer denies the kubelet":            {peers: []string{denying.URL}, want: true},
		"a peer has another CA":                {peers: []string{ready.URL}, isUntrusted: true, want: true},
		"the endpoint leads to another server": {endpoint: ready.URL, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			own := cluster
			own.Server = cmp.Or(test.endpoint, "https://127.0.0.11:1")
			if test.isUntrusted {
				own.CertificateAuthorityData = nil
			}
			if got := newProber(t, own, test.peers...).MayHaveReadyPeer(t.Context(), nil); got != test.want {
				t.Errorf("MayHaveReadyPeer() = %t, want %t", got, test.want)
			}
		})
	}
}
