// Package kubelettest provides a test server for the kubelet's /pods endpoint.
package kubelettest

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/testing/certtest"
)

// Authority issues certificates and stores them in a temporary directory.
type Authority struct {
	t   *testing.T
	dir string
	ca  *certtest.Pair
}

// NewAuthority creates a certificate authority, whose own certificate is named "ca".
func NewAuthority(t *testing.T) *Authority {
	t.Helper()
	a := &Authority{t: t, dir: t.TempDir()}
	a.ca = a.Issue("ca", x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign})
	return a
}

// File returns the path of the PEM file with the named certificate and its key.
func (a *Authority) File(name string) string { return filepath.Join(a.dir, name+".pem") }

// Issue writes a certificate and its key into one file.
func (a *Authority) Issue(name string, template x509.Certificate) *certtest.Pair {
	a.t.Helper()
	template.Subject = pkix.Name{CommonName: name}
	pair := certtest.New(template, a.ca)
	if err := os.WriteFile(a.File(name), []byte(pair.PEM()), 0o600); err != nil {
		a.t.Fatal(err)
	}
	return pair
}

// ServePods starts an HTTPS server with a certificate for the given names, and returns its URL. Like the kubelet, the
// server requires a client certificate; a valid one is issued under the name "client".
func ServePods(t *testing.T, a *Authority, handler http.HandlerFunc, names x509.Certificate) string {
	t.Helper()
	names.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	a.Issue("client", x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	server := httptest.NewUnstartedServer(handler)
	server.TLS = &tls.Config{Certificates: a.Issue("server", names).TLS(), ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: a.ca.Pool()}
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.URL
}

// PodList returns a handler that responds like the kubelet's /pods endpoint.
func PodList(pods ...*corev1.Pod) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		list := corev1.PodList{TypeMeta: metav1.TypeMeta{Kind: "PodList", APIVersion: "v1"}}
		for _, pod := range pods {
			list.Items = append(list.Items, *pod)
		}
		if r.URL.Path == "/pods" {
			json.NewEncoder(w).Encode(list) //nolint:errcheck,errchkjson // A failed write fails the request under test.
		}
	}
}
