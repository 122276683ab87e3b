package repocmd

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/certtest"
)

const (
	plainConfiguration = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n"
	certificateUser    = "{client-certificate: pair.pem, client-key: pair.pem}"
)

// serveKubeadmConfig points $KUBECONFIG to an API server that has a ClusterConfiguration, or denies the request if that is empty.
// A proxy on the loopback interface stands for the route to the server's address. The result counts its connections.
func serveKubeadmConfig(t *testing.T, address, user, configuration string) *atomic.Int32 {
	t.Helper()
	pair := certtest.New(certtest.Leaf("admin", address), nil)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if configuration == "" || r.URL.Path != "/api/v1/namespaces/kube-system/configmaps/kubeadm-config" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(map[string]any{"data": map[string]string{"ClusterConfiguration": configuration}}); err != nil {
			t.Error(err)
		}
	}))
	server.TLS = &tls.Config{Certificates: pair.TLS()}
	server.StartTLS()
	t.Cleanup(server.Close)

	var connections atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		connections.Add(1)
		tunnel(w, r, server.Listener.Addr())
	}))
	t.Cleanup(proxy.Close)

	dir := t.TempDir()
	kubeconfig := fmt.Sprintf(`current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: "https://%s", proxy-url: %q, certificate-authority: ca.crt}}]
users: [{name: test, user: %s}]
`, net.JoinHostPort(address, "6443"), proxy.URL, user)
	for name, content := range map[string]string{"config": kubeconfig, "pair.pem": pair.PEM(), "ca.crt": pair.CertificatePEM()} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("KUBECONFIG", filepath.Join(dir, "config"))
	return &connections
}

// tunnel answers a CONNECT request with a connection to the target.
func tunnel(w http.ResponseWriter, r *http.Request, target net.Addr) {
	server, err := new(net.Dialer).DialContext(r.Context(), "tcp", target.String())
	if err != nil {
		return
	}
	defer server.Close()
	client, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer client.Close()
	_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
	go func() { _, _ = io.Copy(server, client) }()
	_, _ = io.Copy(client, server)
}

func TestNode_StartsWithAMissingEndpoint(t *testing.T) {
	const (
		certain  = "the cluster has no controlPlaneEndpoint, so kubeadm will refuse to join cp-4"
		possible = "kubeadm joins cp-4 only if"
		recipe   = "docs/nodes.md#add-an-endpoint"
		plugin   = `{exec: {apiVersion: client.authentication.k8s.io/v1, interactiveMode: Never, command: echo, args: [
  '{"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": {"token": "test"}}']}}`
	)
	for name, c := range map[string]struct {
		golden, arguments, address, user, configuration string
		hasThreeNodes                                   bool
		want                                            string
		wantsRequest                                    bool
	}{
		"a plain cluster": {configuration: plainConfiguration, want: certain, wantsRequest: true},
		"a plain cluster with IPv6": {
			golden: "1.37-ipv6", arguments: "add cp-4 --ip 2001:db8::14", address: "2001:db8::11",
			configuration: plainConfiguration, want: certain, wantsRequest: true,
		},
		"a plain cluster after earlier additions": {
			hasThreeNodes: true, configuration: plainConfiguration, want: certain, wantsRequest: true,
		},
		"a cluster with an endpoint": {
			configuration: plainConfiguration + "controlPlaneEndpoint: 192.0.2.10:8443\n", wantsRequest: true,
		},
		"a denied request":                {want: possible, wantsRequest: true},
		"an unknown configuration":        {configuration: "kind: Other\n", want: possible, wantsRequest: true},
		"a login with a plugin":           {user: plugin, configuration: plainConfiguration, want: possible},
		"another cluster":                 {address: "192.0.2.111", configuration: plainConfiguration, want: possible},
		"another cluster and three nodes": {hasThreeNodes: true, address: "192.0.2.111", configuration: plainConfiguration},
		"a removal":                       {hasThreeNodes: true, arguments: "remove cp-3", configuration: plainConfiguration},
	} {
		t.Run(name, func(t *testing.T) {
			connections := serveKubeadmConfig(t, cmp.Or(c.address, "192.0.2.11"), cmp.Or(c.user, certificateUser), c.configuration)
			repo := newNodeRepository(t, cmp.Or(c.golden, "1.37"))
			if !c.hasThreeNodes {
				for _, removal := range []string{"remove cp-3", "remove cp-2"} {
					if output, err := runNodeCommand(t, repo.Dir, removal); err != nil {
						t.Fatalf("%s: %v\n%s", removal, err, output)
					}
				}
			}
			arguments := cmp.Or(c.arguments, "add cp-4 --ip 192.0.2.14")
			output, err := runNodeCommand(t, repo.Dir, arguments+" --dry-run")
			if err != nil {
				t.Fatal(err)
			}
			if hasRequested := connections.Load() > 0; hasRequested != c.wantsRequest {
				t.Errorf("the command has sent a request: %t, want %t", hasRequested, c.wantsRequest)
			}
			if c.want == "" {
				if strings.Contains(output, recipe) {
					t.Errorf("the command asks for an endpoint:\n%s", output)
				}
				return
			}
			if !strings.HasPrefix(output, "Note: "+c.want) || strings.Count(output, recipe) != 1 {
				t.Errorf("want %q first, and the recipe once, in\n%s", c.want, output)
			}

			output, err = runNodeCommand(t, repo.Dir, arguments+" -o json")
			var result NodeResult
			if err == nil {
				err = json.Unmarshal([]byte(output), &result)
			}
			if err != nil || len(result.Notes) == 0 || !strings.HasPrefix(result.Notes[0], c.want) {
				t.Errorf("got %v, want %q as the first note in\n%s", err, c.want, output)
			}
		})
	}
}
