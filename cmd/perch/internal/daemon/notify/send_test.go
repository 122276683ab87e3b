package notify

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A proxy's answer is not taken for the receiver's.
func TestAProxyThatRefusesIsNamed(t *testing.T) {
	proxy := receive(t, code(http.StatusForbidden))
	for name, value := range map[string]string{"HTTPS_PROXY": proxy.URL, "https_proxy": "", "NO_PROXY": "", "no_proxy": ""} {
		t.Setenv(name, value)
	}
	got := Config{URL: "https://hooks.example.com/perch"}.sendEvent(t.Context(), Options{}, event(Degraded, ""))
	if got.err == nil || !strings.Contains(got.err.Error(), "proxy "+proxy.Listener.Addr().String()+" returned status 403") || !strings.Contains(got.err.Error(), "NO_PROXY") {
		t.Errorf("got %v", got.err)
	}
}

// The file that systemd has read may have the new secret long since.
func TestOfARefusedCredentialOfSystemdItIsSaidWhenANewOneCounts(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("CREDENTIALS_DIRECTORY", dir)
	path := filepath.Join(dir, "hook")
	if err := os.WriteFile(path, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{"hook": true, path: false} {
		got := Config{URL: receive(t, code(http.StatusUnauthorized)).URL, BearerTokenFile: name}.sendEvent(t.Context(), Options{}, event(Degraded, ""))
		if got.err == nil || strings.Contains(got.err.Error(), "systemctl restart perch") != want {
			t.Errorf("of %s: %v", name, got.err)
		}
	}
}
