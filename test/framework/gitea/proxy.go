package gitea

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"

	"github.com/perch-gitops/perch/internal/testing/certtest"
)

// ServeHTTPS makes the server available on another address of this machine, such as the end of a test's switch. It
// returns the base URL and the file with its CA.
func (s *Server) ServeHTTPS(ip string) (baseURL, caFile string) {
	s.t.Helper()
	backend, err := url.Parse(s.URL)
	if err != nil {
		s.t.Fatal(err)
	}
	ca := certtest.NewCA("test CA")
	proxy := httptest.NewUnstartedServer(httputil.NewSingleHostReverseProxy(backend))
	_ = proxy.Listener.Close()
	if proxy.Listener, err = net.Listen("tcp", net.JoinHostPort(ip, "0")); err != nil {
		s.t.Fatal(err)
	}
	proxy.TLS = &tls.Config{Certificates: certtest.New(certtest.Leaf(ip, ip), ca).TLS(), MinVersion: tls.VersionTLS12}
	proxy.StartTLS()
	s.t.Cleanup(proxy.Close)
	return proxy.URL, s.writeFile(fmt.Sprintf("ca-%d.crt", proxy.Listener.Addr().(*net.TCPAddr).Port), ca.CertificatePEM())
}
