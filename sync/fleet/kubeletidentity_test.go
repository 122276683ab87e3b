package fleet

import (
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	stdlog "log"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// newKubeletConfig returns the configuration of an agent whose kubelet uses the given server and credential.
func newKubeletConfig(t *testing.T, local *server, user string, fallbacks ...string) Config {
	t.Helper()
	logger := logrus.New()
	logger.SetOutput(io.Discard)
	return Config{Access: apiclient.Access{Kubeconfig: local.kubeconfig(t, user), Kubelet: &apiclient.KubeletIdentity{Servers: fallbacks}, Node: "cp-1", Namespace: apiclient.DefaultNamespace, Log: logger}}
}

// newKeyPair returns a self-signed certificate for 127.0.0.1, followed by its key, as in the kubelet's certificate file.
func newKeyPair(t *testing.T, commonName string, serial int64) []byte {
	t.Helper()
	template := certtest.Leaf(commonName, "127.0.0.1")
	template.SerialNumber = big.NewInt(serial)
	return []byte(certtest.New(template, nil).PEM())
}

func newServerWithTLS(t *testing.T, config *tls.Config) *server {
	t.Helper()
	s := &server{}
	s.Server = httptest.NewUnstartedServer(s)
	s.Config.ErrorLog = stdlog.New(io.Discard, "", 0)
	s.TLS = config
	s.StartTLS()
	t.Cleanup(s.Close)
	return s
}

// newForeignServer returns a server whose certificate is not signed by the CA of the other test servers.
func newForeignServer(t *testing.T) *server {
	t.Helper()
	data := newKeyPair(t, "kube-apiserver", 1)
	pair, err := tls.X509KeyPair(data, data)
	if err != nil {
		t.Fatal(err)
	}
	return newServerWithTLS(t, &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12})
}

func writeSibling(t *testing.T, c Config, name string, s *server) {
	t.Helper()
	if err := os.Rename(s.kubeconfig(t, "token: admin-token"), filepath.Join(filepath.Dir(c.Kubeconfig), name)); err != nil {
		t.Fatal(err)
	}
}

func openClient(t *testing.T, c Config) *apiClient {
	t.Helper()
	client, err := newAPIClient(c, quick.request)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// openLocalClient returns a client that has selected the server of its kubeconfig, however slowly that has answered.
func openLocalClient(t *testing.T, c Config, fallback *server) *apiClient {
	t.Helper()
	defer fallback.answers(fallback.answer)
	fallback.answers(respond(http.StatusServiceUnavailable, "not ready"))
	client := openClient(t, c)
	if err := client.Get(t.Context(), apiclient.NodePath(c.Node), nil); err != nil {
		t.Fatal(err)
	}
	return client
}

func countRequests(s *server, method string) int {
	return len(slices.DeleteFunc(s.got(), func(request string) bool { return !strings.HasPrefix(request, method+" ") }))
}

func patchOwnNode(t *testing.T, client *apiClient) error {
	return client.DoRequest(t.Context(), http.MethodPatch, apiclient.NodePath(client.Node), map[string]any{}, nil)
}

func TestKubeletIdentity_ImpersonatesOnlyTheAgent(t *testing.T) {
	local := newServer(t)
	client := openClient(t, newKubeletConfig(t, local, "token: kubelet-token, as: other, as-groups: [others]"))
	if err := patchOwnNode(t, client); err != nil {
		t.Fatal(err)
	}
	if requests := local.got(); len(requests) != 1 {
		t.Fatalf("requests = %q, want only the patch because a sole server needs no probe", requests)
	}
	header := local.headers[0]
	got := slices.Concat(header["Authorization"], header["Impersonate-User"], header["Impersonate-Group"])
	if want := []string{"Bearer kubelet-token", "perch:node:cp-1", "perch:nodes"}; !slices.Equal(got, want) {
		t.Errorf("headers = %q, want %q", got, want)
	}
}

func TestKubeletIdentity_FallsBack(t *testing.T) {
	failures := map[string]func(*server){
		"the local server is not listening": func(s *server) { s.Close() },
		"the local server hangs":            func(s *server) { s.answers(testutil.NeverRespond) },
		"the local server has no etcd":      func(s *server) { s.answers(respond(http.StatusInternalServerError, "etcdserver: request timed out")) },
		"the local server rejects the CA":   func(s *server) { s.answers(respond(http.StatusUnauthorized, "Unauthorized")) },
	}
	sources := map[string]func(*testing.T, Config, *server){
		"kubernetes.servers": func(_ *testing.T, c Config, s *server) { c.Kubelet.Servers = []string{s.URL} },
		"admin.conf":         func(t *testing.T, c Config, s *server) { writeSibling(t, c, "admin.conf", s) },
		"a peer": func(_ *testing.T, c Config, s *server) {
			c.Kubelet.ListPeers = func(string) []string { return []string{s.URL} }
		},
	}
	for failure, breakServer := range failures {
		for source, addServer := range sources {
			t.Run(failure+"/"+source, func(t *testing.T) {
				local, other := newServer(t), newServer(t)
				c := newKubeletConfig(t, local, "token: kubelet-token")
				addServer(t, c, other)
				breakServer(local)
				if err := patchOwnNode(t, openClient(t, c)); err != nil {
					t.Fatal(err)
				}
				if countRequests(local, http.MethodPatch) != 0 || countRequests(other, http.MethodPatch) != 1 {
					t.Errorf("the local server received %q and the other %q, want one patch on the other", local.got(), other.got())
				}
				for _, header := range other.headers {
					if got := header.Get("Authorization"); got != "Bearer kubelet-token" {
						t.Errorf("Authorization = %q, want the kubelet's credential", got)
					}
				}
			})
		}
	}
}

func TestKubeletIdentity_VerifiesEveryServerAgainstTheKubeletsCA(t *testing.T) {
	local, foreign := newServer(t), newForeignServer(t)
	plain := &server{}
	plain.Server = httptest.NewServer(plain)
	defer plain.Close()
	c := newKubeletConfig(t, local, "token: kubelet-token", plain.URL)
	writeSibling(t, c, "admin.conf", foreign) // This file trusts the foreign server, but only its address may be used.
	local.Close()

	if err := patchOwnNode(t, openClient(t, c)); err == nil || !strings.Contains(err.Error(), foreign.URL) || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("error = %v, want a certificate error for %s", err, foreign.URL)
	}
	if apiclient.IsReachable(t.Context(), c.Access) {
		t.Error("a server of another cluster counts as reachable")
	}
	if requests := slices.Concat(foreign.got(), plain.got()); len(requests) > 0 {
		t.Errorf("unverified servers received %q", requests)
	}

	c.Kubeconfig = write(t, fmt.Sprintf(kubeconfig, "tls-server-name: x", foreign.URL, "token: kubelet-token"))
	if _, err := newAPIClient(c, quick.request); err == nil || !strings.Contains(err.Error(), "certificate-authority is not set") {
		t.Errorf("error = %v, want a refusal to use the system's CAs", err)
	}
}

func TestKubeletIdentity_RepeatsOnlyReads(t *testing.T) {
	// selectAndStop returns a client whose selected server has stopped, and the server that replaces it.
	selectAndStop := func(t *testing.T) (*apiClient, *server) {
		local, other := newServer(t), newServer(t)
		client := openLocalClient(t, newKubeletConfig(t, local, "token: t", other.URL), other)
		local.Close()
		return client, other
	}
	t.Run("a read continues on another server", func(t *testing.T) {
		client, _ := selectAndStop(t)
		if err := client.Get(t.Context(), "/api/v1/nodes", nil); err != nil {
			t.Error(err)
		}
	})
	t.Run("a write fails", func(t *testing.T) {
		client, other := selectAndStop(t)
		if err := patchOwnNode(t, client); err == nil || countRequests(other, http.MethodPatch) > 0 {
			t.Errorf("error = %v and the other server received %q, want an error and no write", err, other.got())
		}
	})
}

func TestKubeletIdentity_TakesOneSlotIfTheResponseIsLost(t *testing.T) {
	api := newCluster(t, "cp-1")
	local := newServer(t)
	a := agent{New(newKubeletConfig(t, local, "token: t", api.server.URL), t.TempDir())}
	a.connection.client = openLocalClient(t, a.config, api.server)
	// The local server stores the claim, and fails from then on.
	local.answers(func(w http.ResponseWriter, r *http.Request) {
		requests := local.got()
		_, body, _ := strings.Cut(requests[len(requests)-1], " {")
		r.Body = io.NopCloser(strings.NewReader("{" + body))
		if r.Method != http.MethodPost {
			api.server.ServeHTTP(w, r)
			return
		}
		api.server.ServeHTTP(httptest.NewRecorder(), r)
		local.answers(respond(http.StatusServiceUnavailable, "apiserver is shutting down"))
		panic(http.ErrAbortHandler)
	})

	waits(t, a.Acquire(t.Context(), in(cp, c1)), "failed to request a rollout slot")
	if !a.MayHoldSlot() {
		t.Error("the node has not recorded that it may hold a slot")
	}
	a.connection.backoffUntil = time.Time{}
	if err := a.Acquire(t.Context(), in(cp, c1)); err != nil {
		t.Fatal(err)
	}
	if claims := countRequests(api.server, http.MethodPost); claims != 1 || api.holder("cp-0") != "cp-1" {
		t.Errorf("%d Leases were requested and %q holds the slot, want 1 and cp-1", claims, api.holder("cp-0"))
	}
}

func TestKubeletIdentity_ReportsAMissingGrant(t *testing.T) {
	local, other := newServer(t), newServer(t)
	other.answers(respond(http.StatusForbidden, `users "perch:node:cp-1" is forbidden: User "system:node:cp-1" cannot impersonate resource "users"`))
	c := newKubeletConfig(t, local, "token: t", other.URL)
	c.Namespace = "fleet"
	local.Close()
	err := agent{New(c, t.TempDir())}.Acquire(t.Context(), in(cp, c1))
	retry, ok := errors.AsType[*rule.RetryAfterError](err)
	if !ok || strings.Count(retry.Reason, "`perch fleet enroll cp-1 --namespace fleet`") != 1 {
		t.Errorf("error = %v, want a wait that names the enroll command once", err)
	}
}

func TestKubeletIdentity_FollowsCertificateRotation(t *testing.T) {
	local := newServerWithTLS(t, &tls.Config{ClientAuth: tls.RequireAnyClientCert, MinVersion: tls.VersionTLS12})
	local.answers(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, r.TLS.PeerCertificates[0].SerialNumber)
	})
	embedded := base64.StdEncoding.EncodeToString(newKeyPair(t, "system:node:cp-1", 1))
	c := newKubeletConfig(t, local, "client-certificate-data: "+embedded+", client-key-data: "+embedded)
	current := filepath.Join(t.TempDir(), "kubelet-client-current.pem")
	c.Kubelet.RotatedCertificate = current

	for want := int64(1); want <= 3; want++ {
		isRotated := want > 1
		if isRotated {
			if err := os.WriteFile(current, newKeyPair(t, "system:node:cp-1", want), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var serial int64
		if err := openClient(t, c).Get(t.Context(), "/", &serial); err != nil || serial != want {
			t.Errorf("the agent presented certificate %d (error %v), want %d", serial, err, want)
		}
		if credential, err := apiclient.ReadCredential(c.Access); err != nil || credential.IsRotated != isRotated {
			t.Errorf("credential = %+v (error %v), want IsRotated = %t", credential, err, isRotated)
		}
	}
	c.Node = "cp-2"
	if _, err := apiclient.ReadCredential(c.Access); err == nil || !strings.Contains(err.Error(), "node.name must match") {
		t.Errorf("error = %v, want a mismatch of the node name", err)
	}
}

func TestIsReachable_NeedsNoKubeletCredential(t *testing.T) {
	local, balancer := newServer(t), newServer(t)
	balancer.answers(respond(http.StatusForbidden, "anonymous"))
	c := newKubeletConfig(t, local, "token: t")
	writeSibling(t, c, "admin.conf", balancer)
	if err := os.Remove(c.Kubeconfig); err != nil {
		t.Fatal(err)
	}
	if !apiclient.IsReachable(t.Context(), c.Access) {
		t.Fatal("the cluster in admin.conf does not count as reachable")
	}
	if got := balancer.headers[0].Get("Authorization"); got != "" {
		t.Errorf("Authorization = %q, want no credential", got)
	}
	balancer.answers(respond(http.StatusServiceUnavailable, "no backend"))
	if apiclient.IsReachable(t.Context(), c.Access) {
		t.Error("a load balancer without backends counts as reachable")
	}
}
