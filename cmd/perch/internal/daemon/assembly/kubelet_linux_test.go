package assembly

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/kubeconfig"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
)

func TestNode_UsesTheKubeletsCurrentCertificate(t *testing.T) {
	authority := certtest.NewCA("cluster")
	template := certtest.Leaf("system:node:cp-1")
	valid := certtest.New(template, authority)
	template.NotBefore = time.Now().AddDate(-2, 0, 0)
	template.NotAfter = time.Now().AddDate(-1, 0, 0)
	expired := certtest.New(template, authority)
	serverURL, installed := startVerifyingAPIServer(t, authority)

	for name, test := range map[string]struct {
		embedded, rotated   *certtest.Pair
		rotates, wantUsable bool
	}{
		"the rotated certificate replaces an expired one":    {expired, valid, true, true},
		"the embedded certificate serves until the rotation": {valid, nil, true, true},
		"a leftover file is ignored without rotation":        {valid, expired, false, true},
		"an expired certificate is not used":                 {expired, nil, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			file := filepath.Join(dir, "kubelet.conf")
			data, err := kubeconfig.Encode(
				kubeconfig.Cluster{Server: serverURL, CertificateAuthorityData: []byte(authority.CertificatePEM())},
				kubeconfig.User{ClientCertificateData: []byte(test.embedded.CertificatePEM()), ClientKeyData: []byte(test.embedded.KeyPEM())})
			if test.rotated != nil {
				err = errors.Join(err, os.WriteFile(filepath.Join(dir, "kubelet-client-current.pem"), []byte(test.rotated.PEM()), 0o600))
			}
			if err := errors.Join(err, os.WriteFile(file, data, 0o600)); err != nil {
				t.Fatal(err)
			}
			healthz := startKubeletProcess(t, "--kubeconfig="+file, "--cert-dir="+dir, fmt.Sprint("--rotate-certificates=", test.rotates))
			c, err := config.Parse(filepath.Join(dir, "perch.yaml"), fmt.Appendf(nil, agenttest.Header+`source: {url: /fleet}
node: {name: cp-1}
kubelet: {staticPodPath: %[1]s/manifests, rootDir: %[1]s, healthz: %[2]q, flags: []}
runtime: {endpoint: "unix:///missing/runtime.sock"}
state: {dir: %[1]s/state}
etcd: {mode: none}
`, dir, healthz))
			if err != nil {
				t.Fatal(err)
			}
			for check, isUsable := range tryKubeletCredential(t, c, serverURL, installed) {
				if isUsable != test.wantUsable {
					t.Errorf("%s has a usable credential: %t, want %t", check, isUsable, test.wantUsable)
				}
			}
		})
	}
}

// tryKubeletCredential reports, for each check, whether the API server has accepted its request.
func tryKubeletCredential(t *testing.T, c config.AgentConfiguration, serverURL string, installed render.Manifests) map[string]bool {
	t.Helper()
	n := &Node{config: c}
	kubelet, err := n.openKubelet()
	if err != nil {
		t.Fatal(err)
	}
	defer kubelet.(localKubelet).Close()
	healthConfig := HealthConfig(c)
	healthConfig.ListPeers = func(string) []string { return []string{serverURL} }
	withPeer, err := health.New(healthConfig)
	if err != nil {
		t.Fatal(err)
	}
	defer withPeer.Close()
	client, err := n.newRehearser(nil, kubelet).Cluster.NewKubeletClient("")
	return map[string]bool{
		"the kubelet's view":    kubelet.ReadKubeletView(t.Context(), installed) != nil,
		"the admission check":   kubelet.CheckAdmission(t.Context(), installed) == nil,
		"the request to a peer": withPeer.ClusterProber.CheckPeerAdmission(t.Context(), installed) == nil,
		"the rehearsal":         err == nil && client.Get(t.Context(), kubeapi.NodePath("cp-1"), nil) == nil,
	}
}

// startVerifyingAPIServer returns the URL and the manifest of a server that requires a valid client certificate.
func startVerifyingAPIServer(t *testing.T, authority *certtest.Pair) (string, render.Manifests) {
	t.Helper()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprint(w, `{"metadata": {"uid": "1"}}`)
	}))
	server.TLS = &tls.Config{
		Certificates: certtest.New(certtest.Leaf("server", "127.0.0.1"), authority).TLS(),
		ClientAuth:   tls.RequireAndVerifyClientCert,
		ClientCAs:    authority.Pool(),
	}
	server.StartTLS()
	t.Cleanup(server.Close)
	manifest, err := render.Parse("kube-apiserver.yaml", fmt.Appendf(nil, `apiVersion: v1
kind: Pod
metadata: {name: kube-apiserver, namespace: kube-system}
spec: {containers: [{name: a, image: a, command: [kube-apiserver, --secure-port=%d]}]}
`, server.Listener.Addr().(*net.TCPAddr).Port))
	if err != nil {
		t.Fatal(err)
	}
	return server.URL, render.Manifests{manifest}
}

// startKubeletProcess starts a process with the given flags, and returns the healthz URL whose socket identifies it as the kubelet.
func startKubeletProcess(t *testing.T, flags ...string) string {
	t.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	socket, err := listener.File()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	process := exec.CommandContext(t.Context(), "sh", append([]string{"-c", "echo; read -r line", "kubelet"}, flags...)...)
	process.ExtraFiles = []*os.File{socket}
	_, stdinErr := process.StdinPipe()
	stdout, stdoutErr := process.StdoutPipe()
	if err := errors.Join(stdinErr, stdoutErr, process.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = process.Wait() })
	if _, err := stdout.Read(make([]byte, 1)); err != nil { // Its arguments are visible once it runs.
		t.Fatal(err)
	}
	return "http://" + listener.Addr().String() + "/healthz"
}
