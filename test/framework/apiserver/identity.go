package apiserver

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/certtest"
)

// Issue makes NAME.crt and NAME.key in the cluster's folder, and replaces those that are there.
func (c *Cluster) Issue(t *testing.T, name string, subject pkix.Name) *certtest.Pair {
	t.Helper()
	template := certtest.Leaf(name, "127.0.0.1")
	template.Subject = subject
	return c.save(t, name, certtest.New(template, c.ca))
}

func (c *Cluster) save(t *testing.T, name string, pair *certtest.Pair) *certtest.Pair {
	t.Helper()
	if err := pair.WriteFiles(c.At(name)); err != nil {
		t.Fatal(err)
	}
	return pair
}

// Client is a user's, with a client certificate of its own. It keeps no connection.
func (c *Cluster) Client(t *testing.T, user string, groups ...string) *http.Client {
	t.Helper()
	name := strings.ReplaceAll(user, ":", "-")
	pair := c.Issue(t, name, pkix.Name{CommonName: user, Organization: groups})
	return &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{RootCAs: c.ca.Pool(), Certificates: pair.TLS()}}}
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
