package kubeapi

import (
	"fmt"
	"net/http"
	"path/filepath"
	"testing"
)

func TestClient_CheckAdmission(t *testing.T) {
	for _, test := range []struct {
		status    int
		message   string
		isVerdict bool
	}{
		{http.StatusCreated, "", true},
		{http.StatusForbidden, `pods "perch-probe" is forbidden: failed quota`, true},
		{http.StatusBadRequest, `admission webhook "policy" denied the request: no image tag`, true},
		{http.StatusInternalServerError, `admission webhook "policy" denied the request without explanation`, true},
		{http.StatusInternalServerError, `Internal error occurred: failed calling webhook "policy"`, false},
		{http.StatusGatewayTimeout, "Timeout: request did not complete within requested timeout", false},
		{http.StatusTooManyRequests, "Too many requests, please try again later.", false},
		{http.StatusUnauthorized, "Unauthorized", false},
	} {
		t.Run(fmt.Sprint(test.status, " ", test.message), func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "kubelet.conf")
			writeKubeconfig(t, file, startServer(t, func(w http.ResponseWriter, r *http.Request) {
				if r.Method != http.MethodGet {
					if r.URL.Query().Get("dryRun") != "All" {
						t.Errorf("%s %s is no dry run", r.Method, r.URL)
					}
					w.WriteHeader(test.status)
				}
				_, _ = fmt.Fprintf(w, `{"message": %q}`, test.message)
			}))
			client, err := NewKubeletClient(file, "", "")
			if err != nil {
				t.Fatal(err)
			}
			if err := client.CheckAdmission(t.Context(), "cp-1"); (err == nil) != test.isVerdict {
				t.Errorf("CheckAdmission() = %v, want a verdict: %t", err, test.isVerdict)
			}
		})
	}
}
