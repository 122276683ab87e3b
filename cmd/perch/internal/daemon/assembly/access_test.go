package assembly

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/kubeconfig"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
)

// leaseServer is a node's API server without Leases. Its certificate is only for the control-plane endpoint.
type leaseServer struct {
	t         *testing.T
	dir       string
	authority *certtest.Pair
	installed render.Manifests
	url       string
	cluster   *fakes.Cluster

	mutex sync.Mutex
	// denied is the beginning of the description of the requests that get denialCode, or empty.
	denied     string
	denialCode int
	// requests holds the token, the impersonated user and the name of the object of each request.
	requests [][3]string
}

func (s *leaseServer) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	header := request.Header
	s.requests = append(s.requests, [3]string{header.Get("Authorization"), header.Get("Impersonate-User"), path.Base(request.URL.Path)})
	switch {
	case s.denied != "" && strings.HasPrefix(request.Method+" "+request.URL.Path, s.denied):
		w.WriteHeader(s.denialCode)
	case request.Method != http.MethodGet && !request.URL.Query().Has("dryRun"):
		s.t.Errorf("%s %s is no dry run", request.Method, request.URL)
	default:
		s.cluster.ServeHTTP(w, request)
	}
}

// startLeaseServer starts a server whose certificate also has the given addresses.
func startLeaseServer(t *testing.T, denied string, addresses ...net.IP) *leaseServer {
	t.Helper()
	s := &leaseServer{t: t, dir: t.TempDir(), authority: certtest.NewCA("cluster"), cluster: fakes.NewCluster("cp-1"), denied: denied,
		denialCode: http.StatusForbidden}
	template := certtest.Leaf("kube-apiserver")
	template.DNSNames = []string{"api.invalid"}
	template.IPAddresses = addresses
	serving := []byte(certtest.New(template, s.authority).PEM())
	certificate, certificateErr := tls.X509KeyPair(serving, serving)
	server := httptest.NewUnstartedServer(s)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
	server.StartTLS()
	t.Cleanup(server.Close)
	manifest, err := render.Parse("kube-apiserver.yaml", fmt.Appendf(nil, `apiVersion: v1
kind: Pod
metadata: {name: kube-apiserver, namespace: kube-system}
spec:
  hostNetwork: true
  containers: [{name: main, image: kube-apiserver, command: [kube-apiserver, --secure-port=%d]}]
`, server.Listener.Addr().(*net.TCPAddr).Port))
	if err := errors.Join(certificateErr, err); err != nil {
		t.Fatal(err)
	}
	s.url = server.URL
	s.installed = render.Manifests{manifest}
	s.writeKubeconfig("first")
	return s
}

func (s *leaseServer) writeKubeconfig(token string) {
	cluster := kubeconfig.Cluster{Server: "https://api.invalid:6443", CertificateAuthorityData: []byte(s.authority.CertificatePEM())}
	data, err := kubeconfig.Encode(cluster, kubeconfig.User{Token: token})
	if err := errors.Join(err, os.WriteFile(filepath.Join(s.dir, "client.conf"), data, 0o600)); err != nil {
		s.t.Fatal(err)
	}
}

// newProber returns the prober of an agent with the given section kubernetes, in which FILE stands for the kubeconfig.
func (s *leaseServer) newProber(kubernetes string) clusterchecks.Prober {
	c, err := config.Parse(filepath.Join(s.dir, "perch.yaml"), fmt.Appendf(nil, agenttest.Header+`source: {url: /fleet}
node: {name: cp-1}
kubelet: {staticPodPath: %[1]s/manifests, rootDir: %[1]s, healthz: "http://kubelet.invalid/healthz", kubeconfig: %[1]s/client.conf, flags: []}
runtime: {endpoint: "unix:///missing/runtime.sock"}
state: {dir: %[1]s/state}
kubernetes: {%[2]s}
`, s.dir, strings.ReplaceAll(kubernetes, "FILE", s.dir+"/client.conf")))
	if err != nil {
		s.t.Fatal(err)
	}
	n := &Node{config: c}
	kubelet, err := n.openKubelet()
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = n.Close() })
	return kubelet
}

func TestAccessProber_AsksTheLocalServerAsTheAgent(t *testing.T) {
	for kubernetes, wantUser := range map[string]string{"identity: kubelet": "perch:node:cp-1", "kubeconfig: FILE": ""} {
		t.Run(kubernetes, func(t *testing.T) {
			s := startLeaseServer(t, "")
			prober := s.newProber(kubernetes)
			_, firstErr := prober.CheckAccess(t.Context(), s.installed)
			count := len(s.requests)
			s.writeKubeconfig("rotated")
			if _, err := prober.CheckAccess(t.Context(), s.installed); err != nil || firstErr != nil {
				t.Fatal(firstErr, err)
			}
			first, last := s.requests[1], s.requests[count+1]
			if !slices.Equal(last[:2], []string{"Bearer rotated", wantUser}) || first[2] == last[2] {
				t.Errorf("requests = %q, want the current credential, the user %q, and a new name each time", s.requests, wantUser)
			}
		})
	}
}

func TestAccessProber_TellsADenialFromAMissingVerdict(t *testing.T) {
	for code, lacksVerdict := range map[int]bool{http.StatusBadRequest: false, http.StatusInternalServerError: true} {
		s := startLeaseServer(t, "PATCH ")
		s.denialCode = code
		writes, err := s.newProber("identity: kubelet").CheckAccess(t.Context(), s.installed)
		patchErr := writes["patchNode"]
		if err != nil || patchErr == nil || errors.Is(patchErr, clusterchecks.ErrNoVerdict) != lacksVerdict || writes["createLease"] != nil {
			t.Errorf("with status %d, CheckAccess() = %v, %v", code, writes, err)
		}
	}
}

func TestAccessProber_AsksThePeersThatServeItsReads(t *testing.T) {
	for name, test := range map[string]struct {
		server *leaseServer
		want   int
	}{
		"a peer fails a write":                 {startLeaseServer(t, "PATCH ", net.IPv4(127, 0, 0, 1)), 1},
		"a peer fails a read":                  {startLeaseServer(t, "GET ", net.IPv4(127, 0, 0, 1)), 0},
		"a peer has no certificate of its own": {startLeaseServer(t, ""), 0},
	} {
		prober := test.server.newProber("identity: kubelet").(localKubelet).accessProber
		prober.listPeers = func(string) []string { return []string{test.server.url} }
		if results := prober.CheckPeerAccess(t.Context(), test.server.installed); len(results) != test.want {
			t.Errorf("if %s, CheckPeerAccess() = %v, want %d results", name, results, test.want)
		}
	}
}

func TestAccessProber_AppliesOnlyWithSlotsAndAnAPIServer(t *testing.T) {
	s := startLeaseServer(t, "")
	for kubernetes, installed := range map[string]render.Manifests{
		"":                                      s.installed,
		"identity: kubelet, coordination: none": s.installed,
		"identity: kubelet":                     nil,
	} {
		if _, err := s.newProber(kubernetes).CheckAccess(t.Context(), installed); !errors.Is(err, clusterchecks.ErrAccessNotApplicable) {
			t.Errorf("with {%s} and %d Pods, CheckAccess() = %v", kubernetes, len(installed), err)
		}
	}
}
