//go:build package

package packages

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/test/framework/node"
)

// rotationKubeconfig has the form that the kubelet writes after TLS bootstrapping.
const rotationKubeconfig = `apiVersion: v1
kind: Config
clusters: [{name: c, cluster: {certificate-authority: /etc/perch/ca.crt, server: %q}}]
users: [{name: u, user: {client-certificate: %[2]s, client-key: %[2]s}}]
contexts: [{name: x, context: {cluster: c, user: u}}]
current-context: x
`

const rotationConfiguration = agenttest.Header + `source: {url: %q, schedule: "@every 1s", jitter: 100ms, auth: {tokenFile: /etc/perch/token, caFile: /etc/perch/ca.crt}}
health: {mode: none}
kubernetes: {identity: kubelet, coordination: none}
`

const currentKubeletCertificate = "/var/lib/kubelet/pki/kubelet-client-current.pem"

// The guest's kubelet is standalone, so this test rotates the certificate as the kubelet would, and a plain TLS server
// records which certificate the agent presents.
func TestUnit_FollowsKubeletCertificateRotation(t *testing.T) {
	t.Parallel()
	r := &rig{T: t, tl: node.NewTimeline(t.Context(), func(format string, args ...any) { fmt.Printf(format+"\n", args...) })}
	t.Cleanup(r.tl.Close)
	r.g = node.StartGuest(t, node.Debian12)
	r.git = startGit(t, r.g)
	r.installUnit()

	var mutex sync.Mutex
	patches := map[int64]string{} // This holds the patches by the serial number of the client certificate.
	url := r.startTLSServer(func(_ http.ResponseWriter, request *http.Request) {
		body, _ := io.ReadAll(request.Body)
		mutex.Lock()
		defer mutex.Unlock()
		if request.Method == http.MethodPatch && request.Header.Get("Impersonate-User") == "perch:node:perch-1" {
			patches[request.TLS.PeerCertificates[0].SerialNumber.Int64()] += string(body)
		}
	})
	r.write("/etc/perch/ca.crt", r.git.ca, 0o644) // All httptest servers have the same certificate.
	r.write("/etc/perch/token", *r.git.token.Load(), 0o600)
	r.write("/etc/perch/perch.yaml", fmt.Sprintf(rotationConfiguration, r.git.url), 0o644)
	r.write("/etc/kubernetes/kubelet.conf", fmt.Sprintf(rotationKubeconfig, url, currentKubeletCertificate), 0o600)
	r.git.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays:\n- path: node\n  nodeNames: [perch-1]\n")
	r.git.Write("node/kustomization.yaml", "configMapGenerator: [{name: files, namespace: kube-system, literals: [text=hello]}]\nresources: [web.yaml]\n")

	var firstPID string
	for serial := int64(1); serial <= 2; serial++ {
		r.rotateKubeletCertificate(serial)
		r.git.Write("node/web.yaml", strings.Replace(webPod, "--note=1", fmt.Sprint("--note=", serial), 1))
		commit := r.git.CommitAll(fmt.Sprint("Set note ", serial))
		if serial == 1 {
			r.do("systemctl", "start", "perch")
			r.followAgent()
			firstPID = r.property("perch", "MainPID")
		}
		r.until(time.Minute, fmt.Sprint("the commit is published with certificate ", serial), func() bool {
			mutex.Lock()
			defer mutex.Unlock()
			return strings.Contains(patches[serial], commit)
		})
	}
	if pid := r.property("perch", "MainPID"); pid != firstPID {
		t.Errorf("the agent was restarted: PID %s became %s", firstPID, pid)
	}
	if r.asAgent(firstPID, "touch", "/var/lib/kubelet/pki/probe") == nil {
		t.Error("the agent can write to the kubelet's certificate directory, so it is not sandboxed")
	}
}

// installUnit installs perch and its unit without building a package.
func (r *rig) installUnit() {
	r.Helper()
	perch := agenttest.Perch()
	for source, target := range map[string]string{perch: "/usr/bin/perch", "../../../packaging/perch.service": "/etc/systemd/system/perch.service"} {
		data, err := os.ReadFile(source)
		if err != nil {
			r.Fatal(err)
		}
		r.write(target, string(data), 0o755)
	}
	r.do("chmod", "644", "/etc/systemd/system/perch.service")
	r.do("systemctl", "daemon-reload")
}

// startTLSServer starts a server on the guest's loopback that requires a client certificate, and returns its URL.
func (r *rig) startTLSServer(handler http.HandlerFunc) string {
	r.Helper()
	listener, err := r.g.Listen("127.0.0.1:0")
	if err != nil {
		r.Fatal(err)
	}
	server := &httptest.Server{
		Listener: listener,
		Config:   &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute},
		TLS:      &tls.Config{ClientAuth: tls.RequireAnyClientCert, MinVersion: tls.VersionTLS12},
	}
	server.StartTLS()
	r.Cleanup(server.Close)
	return server.URL
}

// rotateKubeletCertificate writes a new certificate file and replaces the symbolic link to it
// (k8s.io/client-go/util/certificate, fileStore.Update).
func (r *rig) rotateKubeletCertificate(serial int64) {
	r.Helper()
	pair := certtest.New(x509.Certificate{SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: "system:node:perch-1"}}, nil)
	file := fmt.Sprintf("/var/lib/kubelet/pki/kubelet-client-%d.pem", serial)
	r.write(file, pair.PEM(), 0o600)
	r.do("ln", "-sf", file, currentKubeletCertificate)
}
