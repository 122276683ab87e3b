package health

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/render"
)

func TestReadServingChain_AsksOnlyAServerOnTheHostNetwork(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.TLS = &tls.Config{Certificates: append(
		certtest.New(certtest.Leaf("default", "127.0.0.1"), nil).TLS(),
		certtest.New(certtest.Leaf("named", "api.example"), nil).TLS()...)}
	server.StartTLS()
	defer server.Close()
	manifest, err := render.Parse("server.yaml", fmt.Appendf(nil, `apiVersion: v1
kind: Pod
metadata: {name: server}
spec:
  hostNetwork: true
  containers: [{name: server, image: server, command: [kube-apiserver, --secure-port=%d]}]
`, server.Listener.Addr().(*net.TCPAddr).Port))
	if err != nil {
		t.Fatal(err)
	}
	for serverName, want := range map[string]string{"": "default", "api.example": "named"} {
		if chain := ReadServingChain(t.Context(), manifest, serverName); len(chain) != 1 || chain[0].Subject.CommonName != want {
			t.Errorf("for the name %q, got %d certificates, want only %q", serverName, len(chain), want)
		}
	}
	manifest.Pod.Spec.HostNetwork = false
	if chain := ReadServingChain(t.Context(), manifest, ""); chain != nil {
		t.Error("another program on the host's port counts as the API server")
	}
}
