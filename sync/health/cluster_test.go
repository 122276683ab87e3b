package health

import (
	"cmp"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/internal/kubeconfig"
)

// newProber returns the prober of a node whose kubelet has the given cluster entry.
func newProber(t *testing.T, cluster kubeconfig.Cluster, peers ...string) *ClusterProber {
	t.Helper()
	file := filepath.Join(t.TempDir(), "kubelet.conf")
	data, err := kubeconfig.Encode(cluster, kubeconfig.User{Token: "kubelet"})
	if err := errors.Join(err, os.WriteFile(file, data, 0o600)); err != nil {
		t.Fatal(err)
	}
	n := newNode(Config{NodeName: "n", NodeIP: "192.0.2.21", Heartbeat: func() {}, ListPeers: func(string) []string { return peers }})
	n.kubeconfigPath = func() string { return file }
	return n.ClusterProber
}

func TestClusterProber_TellsAVirtualAddressFromThatOfANode(t *testing.T) {
	installed := wanted(t, `, "command": ["kube-apiserver", "--advertise-address=192.0.2.11"]`)
	for server, want := range map[string]Endpoint{
		"https://192.0.2.10:6443": {},
		"https://192.0.2.11:6443": {IsNodeAddress: true, IsLocalAPIServer: true},
		"https://192.0.2.21:6443": {IsNodeAddress: true, IsLocalAPIServer: true},
		"https://localhost:8443":  {IsNodeAddress: true},
		"https://192.0.2.12:6443": {IsNodeAddress: true},
	} {
		got, err := newProber(t, kubeconfig.Cluster{Server: server}, "https://192.0.2.12:6443").FindEndpoint(t.Context(), installed)
		if err != nil || got.IsNodeAddress != want.IsNodeAddress || got.IsLocalAPIServer != want.IsLocalAPIServer {
			t.Errorf("FindEndpoint() for %s = %+v, %v; want %+v", server, got, err, want)
		}
	}
}

func TestClusterProber_ComparesOnlyWithPeersThatAnswer(t *testing.T) {
	var authority []byte
	startPeer := func(getStatus, postStatus int) *httptest.Server {
		server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(map[string]int{http.MethodGet: getStatus, http.MethodPost: postStatus}[r.Method])
			_, _ = fmt.Fprint(w, "{}")
		}))
		t.Cleanup(server.Close)
		authority = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
		return server
	}
	working := startPeer(http.StatusOK, http.StatusCreated).URL
	failing := startPeer(http.StatusOK, http.StatusInternalServerError).URL
	denying := startPeer(http.StatusForbidden, http.StatusForbidden).URL
	down := startPeer(http.StatusOK, http.StatusCreated)
	down.Close()
	for name, test := range map[string]struct {
		peers    []string
		endpoint string
		want     string
	}{
		"one verdict is enough":                {peers: []string{failing, down.URL, working}, want: "<nil>"},
		"a peer fails too":                     {peers: []string{down.URL, failing}, want: "500 Internal Server Error"},
		"a peer is down or denies the kubelet": {peers: []string{down.URL, denying}, want: ErrAdmissionUnknown.Error()},
		"there is no peer":                     {want: ErrAdmissionUnknown.Error()},
		"the endpoint leads to another server": {endpoint: working, want: "<nil>"},
		"the endpoint may lead to this server": {endpoint: failing, want: ErrAdmissionUnknown.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			// As with kubeadm, the kubelet's server is its own node, which the certificates of the peers do not name.
			prober := newProber(t, kubeconfig.Cluster{Server: cmp.Or(test.endpoint, "https://127.0.0.11:1"), CertificateAuthorityData: authority}, test.peers...)
			if got := fmt.Sprint(prober.CheckPeerAdmission(t.Context(), nil)); got != test.want {
				t.Errorf("CheckPeerAdmission() = %s, want %s", got, test.want)
			}
		})
	}
}
