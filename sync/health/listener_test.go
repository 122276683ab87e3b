package health

import (
	"net"
	"net/http/httptest"
	"testing"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeconfig"
)

func TestClusterProber_IsListening(t *testing.T) {
	server := httptest.NewServer(nil)
	prober := newProber(t, kubeconfig.Cluster{Server: server.URL})
	address := server.Listener.Addr().(*net.TCPAddr)
	endpoint := controlplane.Endpoint{Host: address.IP.String(), Port: address.Port}
	if !prober.IsListening(t.Context(), endpoint) {
		t.Error("an open port does not count as listening")
	}
	server.Close()
	if prober.IsListening(t.Context(), endpoint) {
		t.Error("a closed port counts as listening")
	}
}
