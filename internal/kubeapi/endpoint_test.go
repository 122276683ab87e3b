package kubeapi

import (
	"encoding/pem"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/kubeconfig"
)

func writeKubeconfig(t *testing.T, file string, cluster kubeconfig.Cluster) {
	t.Helper()
	data, err := kubeconfig.Encode(cluster, kubeconfig.User{Token: "secret"})
	if err := errors.Join(err, os.WriteFile(file, data, 0o600)); err != nil {
		t.Fatal(err)
	}
}

// startServer returns a server with a certificate for example.com and 127.0.0.1, and the cluster entry that trusts it.
func startServer(t *testing.T, handler http.HandlerFunc) kubeconfig.Cluster {
	t.Helper()
	server := httptest.NewUnstartedServer(handler)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	return kubeconfig.Cluster{Server: server.URL, CertificateAuthorityData: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})}
}

func TestFindEndpoint(t *testing.T) {
	local := kubeconfig.Cluster{Server: "https://192.0.2.11:6443"}
	virtual := kubeconfig.Cluster{Server: "https://api.example.com:8443/"}
	for name, test := range map[string]struct {
		files map[string]kubeconfig.Cluster
		want  string
	}{
		"admin.conf comes before the kubelet's file": {map[string]kubeconfig.Cluster{"admin.conf": virtual, "kubelet.conf": local}, "https://api.example.com:8443"},
		"super-admin.conf does too":                  {map[string]kubeconfig.Cluster{"super-admin.conf": virtual, "kubelet.conf": local}, "https://api.example.com:8443"},
		"a worker has only the kubelet's file":       {map[string]kubeconfig.Cluster{"kubelet.conf": virtual}, "https://api.example.com:8443"},
		"a password in the URL is dropped":           {map[string]kubeconfig.Cluster{"admin.conf": {Server: "https://a:b@api.example.com"}}, "https://api.example.com"},
		"an endpoint behind a proxy is not asked":    {map[string]kubeconfig.Cluster{"admin.conf": {Server: virtual.Server, ProxyURL: "http://proxy"}, "kubelet.conf": local}, ""},
		"there is no file":                           {nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for file, cluster := range test.files {
				writeKubeconfig(t, filepath.Join(dir, file), cluster)
			}
			if got, exists := FindEndpoint(filepath.Join(dir, "kubelet.conf")); got.URL != test.want || exists != (test.want != "") {
				t.Errorf("FindEndpoint() = %q, %t; want %q", got.URL, exists, test.want)
			}
		})
	}
}

func TestEndpoint_Check(t *testing.T) {
	// The name is never resolved again, and no proxy is used. Nothing listens at the second address.
	t.Setenv("HTTPS_PROXY", "http://127.0.0.1:1")
	addresses := []netip.Addr{netip.MustParseAddr("127.0.0.2"), netip.MustParseAddr("127.0.0.1")}
	for name, test := range map[string]struct {
		status      int
		isUntrusted bool
		addresses   []netip.Addr
		isAnswer    bool
	}{
		"a ready server at one address":  {status: http.StatusOK, addresses: addresses, isAnswer: true},
		"401":                            {status: http.StatusUnauthorized, addresses: addresses, isAnswer: true},
		"403":                            {status: http.StatusForbidden, addresses: addresses, isAnswer: true},
		"a server that is not ready":     {status: http.StatusInternalServerError, addresses: addresses},
		"a load balancer without server": {status: http.StatusServiceUnavailable, addresses: addresses},
		"another program's denial":       {status: http.StatusUnauthorized, addresses: addresses, isUntrusted: true},
		"no server at the address":       {status: http.StatusOK, addresses: addresses[:1]},
		"no address":                     {status: http.StatusOK},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := startServer(t, func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("Authorization") != "" || r.TLS.ServerName != "example.com" {
					t.Errorf("the request for %q has the headers %v", r.TLS.ServerName, r.Header)
				}
				w.WriteHeader(test.status)
			})
			cluster.Server = strings.Replace(cluster.Server, "127.0.0.1", "example.com", 1)
			if test.isUntrusted {
				cluster.CertificateAuthorityData = nil
			}
			endpoint := Endpoint{URL: cluster.Server, Kubeconfig: filepath.Join(t.TempDir(), "admin.conf"), Addresses: test.addresses}
			writeKubeconfig(t, endpoint.Kubeconfig, cluster)
			if err := endpoint.Check(t.Context()); (err == nil) != test.isAnswer {
				t.Errorf("Check() = %v, want an answer: %t", err, test.isAnswer)
			}
		})
	}
}
