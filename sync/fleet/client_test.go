package fleet

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// A kubeconfig appears when the kubelet has joined the cluster, and its credential changes: neither needs a restart.
func TestAKubeconfigIsReadAnew(t *testing.T) {
	server := newServer(t)
	path := filepath.Join(t.TempDir(), "kubelet.conf")
	s := serve(t, path)
	s.Report(standing("Confirmed"))
	eventually(t, "a try", func() bool { return strings.Contains(s.log.text(), "; retrying") })
	if strings.Contains(s.log.text(), "level=warning") {
		t.Errorf("a file that is not there yet is no news:\n%s", s.log.text())
	}
	token := filepath.Join(t.TempDir(), "token")
	for i, secret := range []string{"first", "second"} {
		if err := os.WriteFile(token, []byte(secret), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(server.kubeconfig(t, "tokenFile: "+token), path); err != nil {
			t.Fatal(err)
		}
		s.Report(standing(lifecycle.Outcome(secret)))
		eventually(t, "a request with the "+secret+" token", func() bool {
			server.mutex.Lock()
			defer server.mutex.Unlock()
			return len(server.headers) > i && server.headers[len(server.headers)-1].Get("Authorization") == "Bearer "+secret
		})
	}
}

func TestAKubeconfigOfACredentialOfSystemd(t *testing.T) {
	server := newServer(t)
	dir := t.TempDir()
	t.Setenv("CREDENTIALS_DIRECTORY", dir)
	if err := os.WriteFile(filepath.Join(dir, "token"), []byte("t"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(server.kubeconfig(t, "tokenFile: token"), filepath.Join(dir, "kube")); err != nil {
		t.Fatal(err)
	}
	s := serve(t, "kube")
	s.Report(standing("Confirmed"))
	eventually(t, "a request", func() bool { return len(server.got()) == 1 })
}

func TestKubeconfigsThatAreNotUsed(t *testing.T) {
	ca := "certificate-authority: /none"
	for name, c := range map[string]struct{ text, want string }{
		"garbage":                  {"token: hunter2: x", "not a valid kubeconfig"},
		"empty":                    {"", "is empty"},
		"no context":               {"apiVersion: v1\nkind: Config\n", "does not exist"},
		"plain HTTP":               {fmt.Sprintf(kubeconfig, "tls-server-name: x", "http://127.0.0.1:1", "token: hunter2"), "must be a URL such as https"},
		"anybody is believed":      {fmt.Sprintf(kubeconfig, "insecure-skip-tls-verify: true", "https://127.0.0.1:1", "token: hunter2"), "insecure-skip-tls-verify"},
		"a program is to be run":   {fmt.Sprintf(kubeconfig, ca, "https://127.0.0.1:1", "exec: {apiVersion: client.authentication.k8s.io/v1, command: /bin/false, interactiveMode: Never}"), "plugins are not supported"},
		"an old way to be run":     {fmt.Sprintf(kubeconfig, ca, "https://127.0.0.1:1", "auth-provider: {name: gcp}"), "plugins are not supported"},
		"no such authority":        {fmt.Sprintf(kubeconfig, ca, "https://127.0.0.1:1", "token: hunter2"), "/none"},
		"a certificate, no key":    {fmt.Sprintf(kubeconfig, "tls-server-name: x", "https://127.0.0.1:1", "client-certificate: /none.pem"), "client-key"},
		"a certificate, not there": {fmt.Sprintf(kubeconfig, "tls-server-name: x", "https://127.0.0.1:1", "client-certificate: /none.pem, client-key: /none.key"), "none.pem"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := newAPIClient(Config{Access: apiclient.Access{Kubeconfig: write(t, c.text)}}, quick.request)
			if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
	path := write(t, "")
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := newAPIClient(Config{Access: apiclient.Access{Kubeconfig: path}}, quick.request); err == nil || !strings.Contains(err.Error(), "chmod 600") {
		t.Errorf("a file that everybody can read: %v", err)
	}
}

func TestAServerThatIsNotTheClusters(t *testing.T) {
	server := newServer(t)
	text := fmt.Sprintf(kubeconfig, "tls-server-name: example.com", server.URL, "token: hunter2") // and the system's authorities
	s := serve(t, write(t, text))
	s.Report(standing("Confirmed"))
	eventually(t, "a try", func() bool { return strings.Contains(s.log.text(), "certificate") })
	if n := len(server.got()); n != 0 {
		t.Errorf("%d requests to a stranger", n)
	}
}

// A proxy that is meant for the Git server is asked for the API server, too, if the direct connection fails.
func TestAProxyThatRefusesIsNamed(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer proxy.Close()
	for name, value := range map[string]string{"HTTPS_PROXY": proxy.URL, "https_proxy": "", "NO_PROXY": "", "no_proxy": ""} {
		t.Setenv(name, value)
	}
	c, err := newAPIClient(Config{Access: apiclient.Access{Kubeconfig: write(t, fmt.Sprintf(kubeconfig, "tls-server-name: x", strings.Replace(proxy.URL, "http://127.0.0.1", "https://0.0.0.0", 1), "token: t"))}}, quick.request)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Get(t.Context(), "/readyz", nil); err == nil || !strings.Contains(err.Error(), "returned status 403") || !strings.Contains(err.Error(), "NO_PROXY") {
		t.Errorf("got %v", err)
	}
}

// The file that systemd has read may have the new kubeconfig long since.
func TestOfARefusedCredentialOfSystemdItIsSaidWhenANewOneCounts(t *testing.T) {
	server := newServer(t)
	path := server.kubeconfig(t, "token: old")
	t.Setenv("CREDENTIALS_DIRECTORY", filepath.Dir(path))
	for name, want := range map[string]bool{filepath.Base(path): true, path: false} {
		server.answers(respond(http.StatusUnauthorized, "Unauthorized"))
		c, err := newAPIClient(Config{Access: apiclient.Access{Kubeconfig: name}}, quick.request)
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Get(t.Context(), "/api", nil); err == nil || strings.Contains(err.Error(), "systemctl restart perch") != want {
			t.Errorf("of %s: %v", name, err)
		}
		c.Close()
	}
}
