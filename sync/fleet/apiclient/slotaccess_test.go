package apiclient_test

import (
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/kubeconfig"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

func TestCheckSlotAccess_NeedsEachKindOfRequest(t *testing.T) {
	const nothing = "^$"
	for _, denied := range []string{
		nothing, "GET .*/nodes/n1$", "GET .*/nodes$", "PATCH .*/nodes/n1$",
		"GET .*/leases/.+", "GET .*/leases$", "POST .*/leases$", "PUT .*/leases/.+",
	} {
		t.Run(denied, func(t *testing.T) {
			server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case regexp.MustCompile(denied).MatchString(r.Method + " " + r.URL.Path):
					w.WriteHeader(http.StatusForbidden)
				case r.URL.Query().Has("limit") && strings.Contains(r.Header.Get("Accept"), "as=PartialObjectMetadata;"):
					w.WriteHeader(http.StatusNotAcceptable)
				case r.Method == http.MethodGet:
				case r.URL.Query().Get("dryRun") == "":
					t.Errorf("%s %s is no dry run", r.Method, r.URL)
				default:
					w.WriteHeader(http.StatusBadRequest)
				}
			}))
			defer server.Close()
			authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
			cluster := kubeconfig.Cluster{Server: server.URL, CertificateAuthorityData: authority}
			data, err := kubeconfig.Encode(cluster, kubeconfig.User{Token: "agent"})
			access := apiclient.Access{Kubeconfig: filepath.Join(t.TempDir(), "kubeconfig"), Node: "n1", Namespace: "perch-system"}
			if err := errors.Join(err, os.WriteFile(access.Kubeconfig, data, 0o600)); err != nil {
				t.Fatal(err)
			}
			err = apiclient.CheckSlotAccess(t.Context(), access, server.URL)
			if isDenied := apiclient.HasStatusCode(err, http.StatusForbidden); isDenied != (denied != nothing) || (err != nil) != isDenied {
				t.Errorf("CheckSlotAccess() = %v", err)
			}
		})
	}
}
