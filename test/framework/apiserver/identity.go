package apiserver

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"
)

func (c *Cluster) makeAuthority(t *testing.T) {
	t.Helper()
	c.caKey = c.NewKey(t)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "ca"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	c.ca = c.sign(t, "ca", template, template, c.caKey)
}

// NewKey is one of the kind that all here have.
func (*Cluster) NewKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// Issue makes NAME.crt and NAME.key in the cluster's folder, and replaces those that are there.
func (c *Cluster) Issue(t *testing.T, name string, subject pkix.Name) {
	t.Helper()
	c.sign(t, name, &x509.Certificate{SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: subject, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}, c.ca, c.NewKey(t))
}

func (c *Cluster) sign(t *testing.T, name string, template, parent *x509.Certificate, key *ecdsa.PrivateKey) *x509.Certificate {
	t.Helper()
	der, err := x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, c.caKey)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	for suffix, block := range map[string]*pem.Block{".crt": {Type: "CERTIFICATE", Bytes: der}, ".key": {Type: "PRIVATE KEY", Bytes: private}} {
		if err := os.WriteFile(c.At(name+suffix), pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return certificate
}

// Client is a user's, with a client certificate of its own. It keeps no connection.
func (c *Cluster) Client(t *testing.T, user string, groups ...string) *http.Client {
	t.Helper()
	name := strings.ReplaceAll(user, ":", "-")
	c.Issue(t, name, pkix.Name{CommonName: user, Organization: groups})
	pair, err := tls.LoadX509KeyPair(c.At(name+".crt"), c.At(name+".key"))
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(c.ca)
	return &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{pair}}}}
}

// Kubeconfig makes NAME.conf with a client certificate, and returns its path.
func (c *Cluster) Kubeconfig(t *testing.T, name string, subject pkix.Name) string {
	t.Helper()
	c.Issue(t, name, subject)
	text := fmt.Sprintf(`apiVersion: v1
kind: Config
clusters: [{name: kubernetes, cluster: {certificate-authority: ca.crt, server: "%s"}}]
users: [{name: user, user: {client-certificate: %s.crt, client-key: %s.key}}]
contexts: [{name: x, context: {cluster: kubernetes, user: user}}]
current-context: x
`, c.URL, name, name)
	path := c.At(name + ".conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// KubeletConf is the kubeconfig that a node's kubelet has.
func (c *Cluster) KubeletConf(t *testing.T, node string) string {
	t.Helper()
	return c.Kubeconfig(t, node, pkix.Name{CommonName: "system:node:" + node, Organization: []string{"system:nodes"}})
}
