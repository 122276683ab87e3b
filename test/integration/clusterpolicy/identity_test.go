//go:build e2e

package clusterpolicy

import (
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/apiserver"
)

// worksAs checks that a credential is that of the agent of Node a.
func worksAs(t *testing.T, c *apiserver.Cluster, certificate, key []byte) {
	t.Helper()
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		t.Fatal(err)
	}
	who := newUsers(t, c)
	who[agentA].Transport.(*http.Transport).TLSClientConfig.Certificates = []tls.Certificate{pair}
	for _, a := range []attempt{
		{name: "own Node", by: agentA, method: patch, path: nodes + "/a", body: metadata(m{"annotations": m{"perch/outcome": "x"}})},
		{name: "another Node", by: agentA, method: patch, path: nodes + "/b", body: metadata(m{"annotations": m{"perch/outcome": "x"}}), says: "only change its own Node"},
		{name: "a slot", by: agentA, method: post, path: slots, body: lease("web-5", "a")},
	} {
		if answer := a.make(t, c, who, true); !a.asItHasTo(answer) {
			t.Errorf("%s: %d %s", a.name, answer.Code, message(answer))
		}
	}
}

// The README's first way to an identity.
func TestKubeadmMakesAnIdentity(t *testing.T) {
	c := clusterWithPolicy(t, apiserver.Options{})
	settled(t, c, newUsers(t, c))
	configuration := fmt.Sprintf("apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\ncertificatesDir: %s\ncontrolPlaneEndpoint: %s\nkubernetesVersion: v1.37.0\n", c.Dir, c.URL[len("https://"):])
	if err := os.WriteFile(c.At("kubeadm.yaml"), []byte(configuration), 0o600); err != nil {
		t.Fatal(err)
	}
	out := testutil.In(t, "").Query(c.Program("kubeadm"), "kubeconfig", "user", "--config", c.At("kubeadm.yaml"), "--org", "perch:nodes", "--client-name", "perch:node:a", "--validity-period", "2160h").Want(0)
	var kubeconfig struct {
		Users []struct {
			User struct {
				Certificate []byte `json:"client-certificate-data"`
				Key         []byte `json:"client-key-data"`
			} `json:"user"`
		} `json:"users"`
	}
	if err := yaml.Unmarshal([]byte(out), &kubeconfig); err != nil || len(kubeconfig.Users) != 1 {
		t.Fatalf("%d users, %v", len(kubeconfig.Users), err)
	}
	worksAs(t, c, kubeconfig.Users[0].User.Certificate, kubeconfig.Users[0].User.Key)
}

// The README's second way to an identity.
func TestAnApprovedRequestMakesAnIdentity(t *testing.T) {
	c := clusterWithPolicy(t, apiserver.Options{})
	settled(t, c, newUsers(t, c))
	c.StartSigner(t)
	key := certtest.NewKey(elliptic.P256())
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: "perch:node:a", Organization: []string{"perch:nodes"}}}, key)
	if err != nil {
		t.Fatal(err)
	}
	object := m{"apiVersion": "certificates.k8s.io/v1", "kind": "CertificateSigningRequest", "metadata": m{"name": "perch-a"}, "spec": m{"signerName": "kubernetes.io/kube-apiserver-client",
		"usages": []any{"client auth"}, "expirationSeconds": 7776000, "request": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: request})}}
	if code := c.Do(t, http.MethodPost, csrs, object, nil); code != http.StatusCreated {
		t.Fatalf("create the request: %d", code)
	}
	object["status"] = m{"conditions": []any{m{"type": "Approved", "status": "True", "reason": "Test", "message": "by the administrator"}}}
	if code := c.Do(t, http.MethodPut, csrs+"/perch-a/approval", object, nil); code != http.StatusOK {
		t.Fatalf("approve the request: %d", code)
	}
	var found struct {
		Status struct {
			Certificate []byte `json:"certificate"`
		} `json:"status"`
	}
	eventually(t, "a certificate", func() bool {
		return c.Do(t, http.MethodGet, csrs+"/perch-a", nil, &found) == http.StatusOK && len(found.Status.Certificate) > 0
	})
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	worksAs(t, c, found.Status.Certificate, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}))
}
