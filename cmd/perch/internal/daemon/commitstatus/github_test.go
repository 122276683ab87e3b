package commitstatus

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
)

func TestClient_NamesNoGitHubAPIVersion(t *testing.T) {
	// GitHub ends the support for each version, and a node may run for years.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-GitHub-Api-Version") != "" {
			w.WriteHeader(http.StatusGone)
		}
		_, _ = io.WriteString(w, "{}")
	}))
	defer server.Close()
	client := &Client{Target: notify.Config{Format: notify.GitHub, URL: server.URL + "/a/fleet"}, Name: "perch/test", Token: "example"}
	if _, err := client.Get(t.Context(), "c1"); err != nil {
		t.Error(err)
	}
	if err := client.set(t.Context(), "c1", hostStatus{}, Status{State: Success}); err != nil {
		t.Error(err)
	}
}
