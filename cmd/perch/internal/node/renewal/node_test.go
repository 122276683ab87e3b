package renewal

import (
	"crypto/elliptic"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/sync/certificates"
)

// kubeadmScript stands in for kubeadm, so that a test can choose any result. It installs the files that were prepared for a
// name, and skips other names. test/integration/renewal runs the real program.
const kubeadmScript = `#!/bin/sh
cd "$(dirname "$0")" || exit
echo "$3" >> calls
[ ! -d "next/$3" ] || cp -R "next/$3/." kubernetes
[ ! -f "$3.sh" ] || . "./$3.sh"
`

// testNode is a directory with a CA, kubeconfigs, a backup directory and kubeadm.
type testNode struct {
	*testing.T
	dir     string
	options Options
	ca      *certtest.Pair
}

// request describes a credential before it is issued.
type request struct {
	x509.Certificate
	issuer *certtest.Pair
	curve  elliptic.Curve
	// chain follows the certificate.
	chain string
	// roots and server are used in a kubeconfig.
	roots, server string
}

type option func(*request)

func withValidity(lifetime, remaining time.Duration) option {
	return func(r *request) {
		r.NotAfter = time.Now().Add(remaining)
		r.NotBefore = r.NotAfter.Add(-lifetime)
	}
}

var (
	withDueDate      = withValidity(365*day, 40*day)
	withFinalPeriod  = withValidity(365*day, 13*day)
	withOtherKeyType = func(r *request) { r.curve = elliptic.P384() }
)

func newTestNode(t *testing.T) *testNode {
	n := &testNode{T: t, dir: t.TempDir()}
	n.options = Options{Node: "cp-1", CertificateDir: n.path("pki"), BackupDir: filepath.Join(n.dir, "backup"), kubeconfigDir: n.path("")}
	n.ca = n.newCA("cluster")
	n.write("kubernetes/pki/ca.crt", n.ca.CertificatePEM())
	n.write("kubernetes/pki/ca.key", n.ca.KeyPEM())
	n.write("kubeadm", kubeadmScript)
	n.check(os.Chmod(filepath.Join(n.dir, "kubeadm"), 0o700))
	t.Setenv("PATH", n.dir+":"+os.Getenv("PATH"))
	return n
}

func (n *testNode) check(err error) {
	n.Helper()
	if err != nil {
		n.Fatal(err)
	}
}

func (n *testNode) path(name string) string { return filepath.Join(n.dir, "kubernetes", name) }

func (n *testNode) write(name, content string) {
	n.Helper()
	path := filepath.Join(n.dir, name)
	n.check(os.MkdirAll(filepath.Dir(path), 0o700))
	n.check(os.WriteFile(path, []byte(content), 0o600))
}

func (n *testNode) sign(r *request) *certtest.Pair {
	return certtest.NewWithKey(r.Certificate, r.issuer, certtest.NewKey(r.curve))
}

func (n *testNode) newCA(name string) *certtest.Pair {
	r := &request{curve: elliptic.P256()}
	r.Certificate = x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	withValidity(3650*day, 2650*day)(r)
	return n.sign(r)
}

// issue writes a new credential below dir, and returns it.
func (n *testNode) issue(dir, name string, options []option) *x509.Certificate {
	r := &request{issuer: n.ca, curve: elliptic.P256(), roots: n.ca.CertificatePEM(), server: "https://api.example.com"}
	r.Certificate = x509.Certificate{
		Subject:     pkix.Name{CommonName: name, Organization: []string{"group"}},
		DNSNames:    []string{"api.example.com"},
		IPAddresses: []net.IP{net.ParseIP("192.0.2.1")},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	withValidity(365*day+backdateDuration, 365*day)(r)
	for _, apply := range options {
		apply(r)
	}
	pair := n.sign(r)
	if !strings.HasSuffix(name, ".conf") {
		n.write(dir+"/pki/"+name+".crt", pair.CertificatePEM()+r.chain)
		n.write(dir+"/pki/"+name+".key", pair.KeyPEM())
		return pair.Certificate
	}
	encode := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	n.write(dir+"/"+name, fmt.Sprintf(`current-context: a
contexts: [{name: a, context: {user: u, cluster: c}}]
clusters: [{name: c, cluster: {server: %q, certificate-authority-data: %s}}]
users: [{name: u, user: {client-certificate-data: %s, client-key-data: %s}}]
`, r.server, encode(r.roots), encode(pair.CertificatePEM()+r.chain), encode(pair.KeyPEM())))
	return pair.Certificate
}

// install puts a credential on the node.
func (n *testNode) install(name string, options ...option) *x509.Certificate {
	return n.issue("kubernetes", name, options)
}

// prepare sets the credential that kubeadm will issue.
func (n *testNode) prepare(name string, options ...option) *x509.Certificate {
	return n.issue("next/"+name, name, options)
}

func (n *testNode) find(name string) credential {
	all := listCredentials(n.options.CertificateDir, n.options.kubeconfigDir)
	return all[slices.IndexFunc(all, func(c credential) bool { return c.name == name })]
}

func (n *testNode) load(name string) version {
	n.Helper()
	v, err := n.find(name).load()
	n.check(err)
	return v
}

func (n *testNode) wantCertificate(name string, want *x509.Certificate) {
	n.Helper()
	if got := n.load(name).leaf; !got.Equal(want) {
		n.Errorf("%s has the certificate that expires at %s, want the one that expires at %s", name, got.NotAfter, want.NotAfter)
	}
}

// run runs a renewal, and checks that its error contains a text. An empty text stands for success.
func (n *testNode) run(wantErr string) Result {
	n.Helper()
	result, err := Run(n.Context(), n.options)
	if (err != nil) != (wantErr != "") || (err != nil && !strings.Contains(err.Error(), wantErr)) {
		n.Fatalf("got the error %v, want %q", err, wantErr)
	}
	return result
}

// wantWarning checks that the agent finds one warning with a text, or none if the text is empty.
func (n *testNode) wantWarning(text string) {
	n.Helper()
	got := certificates.ReadRenewalProblems(n.options.BackupDir, time.Now()).Messages()
	if len(got) != min(len(text), 1) || !strings.Contains(strings.Join(got, ""), text) {
		n.Errorf("got the warnings %q, want %q", got, text)
	}
}

// wantCalls checks the names with which kubeadm has run.
func (n *testNode) wantCalls(want ...string) {
	n.Helper()
	data, _ := os.ReadFile(filepath.Join(n.dir, "calls"))
	if got := strings.Fields(string(data)); !slices.Equal(got, want) {
		n.Errorf("kubeadm has run for %q, want %q", got, want)
	}
}
