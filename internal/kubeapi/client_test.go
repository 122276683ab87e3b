package kubeapi

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/kubeconfig"
)

func TestClient_SendsATokenOnlyOverTLS(t *testing.T) {
	echo := func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, "%q", r.Header.Get("Authorization"))
	}
	plain := httptest.NewServer(http.HandlerFunc(echo))
	t.Cleanup(plain.Close)
	secure := startServer(t, echo)
	for name, test := range map[string]struct {
		cluster      kubeconfig.Cluster
		server, want string
	}{
		"https":                     {cluster: secure, want: "Bearer secret"},
		"http":                      {cluster: kubeconfig.Cluster{Server: plain.URL}},
		"HTTP":                      {cluster: kubeconfig.Cluster{Server: strings.ToUpper(plain.URL)}},
		"http in the flag --master": {cluster: secure, server: plain.URL},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "kubeconfig")
			writeKubeconfig(t, file, test.cluster)
			client, err := NewKubeletClient(file, "", test.server)
			if err != nil {
				t.Fatal(err)
			}
			var got string
			if err := client.Get(t.Context(), "/version", &got); err != nil || got != test.want {
				t.Errorf("the server got the credential %q, want %q; error: %v", got, test.want, err)
			}
		})
	}
}

func TestClient_OmitsThePathOfAURLInAnError(t *testing.T) {
	cluster := startServer(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
		_, _ = fmt.Fprintf(w, `{"message": %q}`, `Post "https://authz.test/`+strings.Repeat("hunter2", 99)+`": EOF`)
	})
	for server, want := range map[string]string{"": `Post "https://authz.test": EOF`, "https://127.0.0.1/hunter2%zz": "is invalid"} {
		file := filepath.Join(t.TempDir(), "kubeconfig")
		writeKubeconfig(t, file, cluster)
		client, err := NewKubeletClient(file, "", server)
		if err == nil {
			err = client.Get(t.Context(), "/version", nil)
		}
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
