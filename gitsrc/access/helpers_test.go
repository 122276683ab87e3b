package access_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t testing.TB, path, text string) {
	t.Helper()
	check(t, os.WriteFile(path, []byte(text), 0o600))
}

// file writes a new file that only its owner can read, and returns its path.
func file(t testing.TB, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	write(t, path, text)
	return path
}

// reach makes the access to a repository on this machine, and closes it with the test.
func reach(t testing.TB, c access.Config, url string) *access.Access {
	t.Helper()
	scheme, rest, _ := strings.Cut(url, "://")
	host, _, _ := strings.Cut(rest, "/")
	if found := c.Validate(scheme, host); len(found) > 0 {
		t.Fatalf("the configuration is not valid: %v", found)
	}
	a := access.New(c, scheme, host, 20*time.Second)
	t.Cleanup(a.Close)
	return a
}

var errorSays = gittest.AssertErrorContains

// shows fails if a text shows a secret.
func shows(t testing.TB, text string, secrets ...string) {
	t.Helper()
	for _, secret := range secrets {
		if strings.Contains(text, secret) {
			t.Errorf("the secret %q is shown in %q", secret, text)
		}
	}
}
