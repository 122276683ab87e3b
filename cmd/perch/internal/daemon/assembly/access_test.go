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
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
)

// leaseServer is a node's API server without Leases. Its certificate is only for the control-plane endpoint.
type leaseServer struct {
	t         *testing.T
	dir       string
	authority *certtest.Pair
	installed render.Manifests

	mutex sync.Mutex
	// denied is the beginning of the description of the requests that get 403, or empty.
	denied string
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
		w.WriteHeader(http.StatusForbidden)
	case request.Method == http.MethodGet:
		w.WriteHeader(http.StatusNotFound)
	case request.URL.Query().Has("dryRun"):
		w.WriteHeader(http.StatusBadRequest)
	default:
		s.t.Errorf("%s %s is no dry run", request.Method, request.URL)
	}
}

func startLeaseServer(t *testing.T, denied string) *leaseServer {
	t.Helper()
	s := &leaseServer{t: t, dir: t.TempDir(), authority: certtest.NewCA("cluster"), denied: denied}
	template := certtest.Leaf("kube-apiserver")
	template.DNSNames = []string{"api.invalid"}
	template.IPAddresses = nil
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
			err := prober.CheckAccess(t.Context(), s.installed)
			s.writeKubeconfig("rotated")
			if err := errors.Join(err, prober.CheckAccess(t.Context(), s.installed)); err != nil {
				t.Fatal(err)
			}
			first, last := s.requests[1], s.requests[len(s.requests)-1]
			if !slices.Equal(last[:2], []string{"Bearer rotated", wantUser}) || first[2] == last[2] {
				t.Errorf("requests = %q, want the current credential, the user %q, and a new name each time", s.requests, wantUser)
			}
		})
	}
}

func TestAccessProber_NeedsEachKindOfRequest(t *testing.T) {
	for _, denied := range []string{"GET /api/v1/nodes/cp-1", "GET /apis/coordination.k8s.io/", "PUT /apis/coordination.k8s.io/"} {
		s := startLeaseServer(t, denied)
		if err := s.newProber("identity: kubelet").CheckAccess(t.Context(), s.installed); !strings.Contains(fmt.Sprint(err), "403") {
			t.Errorf("CheckAccess() = %v, want the denial of %s", err, denied)
		}
	}
}

func TestAccessProber_AppliesOnlyWithSlotsAndAnAPIServer(t *testing.T) {
	s := startLeaseServer(t, "")
	for name, err := range map[string]error{
		"no identity":     s.newProber("").CheckAccess(t.Context(), s.installed),
		"no coordination": s.newProber("identity: kubelet, coordination: none").CheckAccess(t.Context(), s.installed),
		"no API server":   s.newProber("identity: kubelet").CheckAccess(t.Context(), nil),
	} {
		if !errors.Is(err, clusterchecks.ErrAccessNotApplicable) {
			t.Errorf("with %s, CheckAccess() = %v", name, err)
		}
	}
}
