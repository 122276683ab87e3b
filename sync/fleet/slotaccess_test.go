package fleet

import (
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	kubeconfigfile "github.com/perch-gitops/perch/internal/kubeconfig"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// slotServer is an API server with the Node n1 that denies some requests.
type slotServer struct {
	cluster *fakes.Cluster
	// denied matches the method, the path and the body of the requests that get the status code.
	denied string
	code   int
}

// newSlotServer returns a server with one slot of the group cp for each holder.
func newSlotServer(holders ...string) *slotServer {
	s := &slotServer{cluster: fakes.NewCluster("n1"), denied: "^$", code: http.StatusForbidden}
	for i, holder := range holders {
		lease := fmt.Sprintf(`{"metadata": {"name": "cp-%d", "labels": {"perch/group": "cp"}}, "spec": {"holderIdentity": %q}}`, i, holder)
		s.cluster.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, fakes.LeasesPath, strings.NewReader(lease)))
	}
	return s
}

func (s *slotServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // The cluster rejects a truncated body.
	r.Body = io.NopCloser(bytes.NewReader(body))
	switch {
	case regexp.MustCompile(s.denied).MatchString(fmt.Sprintf("%s %s %s", r.Method, r.URL.Path, body)):
		w.WriteHeader(s.code)
	case r.URL.Query().Has("limit") && strings.Contains(r.Header.Get("Accept"), "as=PartialObjectMetadata;"):
		w.WriteHeader(http.StatusNotAcceptable)
	default:
		s.cluster.ServeHTTP(w, r)
	}
}

func (s *slotServer) dump() string {
	response := httptest.NewRecorder()
	for _, path := range []string{fakes.NodesPath, fakes.LeasesPath} {
		s.cluster.ServeHTTP(response, httptest.NewRequest(http.MethodGet, path, nil))
	}
	return response.Body.String()
}

// check returns the names of the writes that were tried, and of those that have failed.
func (s *slotServer) check(t *testing.T) (tried, failed string, err error) {
	t.Helper()
	server := httptest.NewTLSServer(s)
	defer server.Close()
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	data, err := kubeconfigfile.Encode(kubeconfigfile.Cluster{Server: server.URL, CertificateAuthorityData: authority}, kubeconfigfile.User{Token: "agent"})
	agent := apiclient.Access{Kubeconfig: filepath.Join(t.TempDir(), "kubeconfig"), Node: "n1", Namespace: "perch-system"}
	if err := errors.Join(err, os.WriteFile(agent.Kubeconfig, data, 0o600)); err != nil {
		t.Fatal(err)
	}
	before := s.dump()
	writes, err := CheckSlotAccess(t.Context(), agent, apiclient.Server{URL: server.URL, IsLocal: true})
	if after := s.dump(); after != before {
		t.Errorf("the check has changed the cluster from %s to %s", before, after)
	}
	tried = strings.Join(slices.Sorted(maps.Keys(writes)), " ")
	maps.DeleteFunc(writes, func(_ string, err error) bool { return err == nil })
	return tried, strings.Join(slices.Sorted(maps.Keys(writes)), " "), err
}

func TestCheckSlotAccess_NeedsEachRead(t *testing.T) {
	for _, denied := range []string{"GET .*/nodes/n1 ", "GET .*/nodes ", "GET .*/leases/.+", "GET .*/leases "} {
		s := newSlotServer("n1")
		s.denied = denied
		if _, _, err := s.check(t); !apiclient.HasStatusCode(err, http.StatusForbidden) {
			t.Errorf("CheckSlotAccess() = %v, want the denial of %s", err, denied)
		}
	}
}

func TestCheckSlotAccess_ReportsEachWriteAlone(t *testing.T) {
	for denied, want := range map[string]string{
		`POST .*/leases .*"name":"cp-0".*"holderIdentity":"n1"`: "createLease",
		`PUT .*/leases/cp-0 .*"perch/commit":"0+"`:              "updateLease",
		`PATCH .*/nodes/n1 .*"annotations":{"perch/`:            "patchNode",
		`PATCH .*/nodes/n1 .*"labels":{"perch/`:                 "patchNode",
	} {
		// A webhook chooses the status of its denial.
		for _, code := range []int{http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound, http.StatusConflict} {
			s := newSlotServer("n1")
			s.denied, s.code = denied, code
			if _, failed, err := s.check(t); failed != want || err != nil {
				t.Errorf("with status %d for %s, the failed writes are %q, and the error is %v; want %s", code, denied, failed, err, want)
			}
		}
	}
	s := newSlotServer("n1")
	s.denied = "PUT .*/leases/perch-probe-"
	if _, failed, err := s.check(t); failed != "authorizeUpdate" || err != nil {
		t.Errorf("the failed writes are %q, and the error is %v; want authorizeUpdate", failed, err)
	}
}

func TestCheckSlotAccess_SendsOnlyWritesThatTheAgentMayMake(t *testing.T) {
	const all, withoutUpdate = "authorizeUpdate createLease patchNode updateLease", "authorizeUpdate createLease patchNode"
	for name, test := range map[string]struct {
		holders []string
		denied  string
		want    string
	}{
		"its own slot comes first":        {[]string{"", "n2", "n1", ""}, "cp-[013]", all},
		"a free slot comes second":        {[]string{"n2", "", "n3"}, "cp-[02]", all},
		"another node's slot is left out": {[]string{"n2"}, "PUT .*/cp-0|POST .*perch-probe", withoutUpdate},
		"there is no slot":                {nil, `POST .*"perch/group":""`, withoutUpdate},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSlotServer(test.holders...)
			s.denied = test.denied
			if tried, failed, err := s.check(t); tried != test.want || failed != "" || err != nil {
				t.Errorf("tried %q, of which %q failed, with the error %v; want %q", tried, failed, err, test.want)
			}
		})
	}
	t.Run("a Lease with another name is no slot", func(t *testing.T) {
		s := newSlotServer("n1")
		s.cluster.Patch(fakes.LeasesPath+"/cp-0", map[string]any{"metadata": map[string]any{"labels": map[string]any{LabelGroup: "other"}}})
		if tried, failed, err := s.check(t); tried != withoutUpdate || failed != "" || err != nil {
			t.Errorf("tried %q, of which %q failed, with the error %v", tried, failed, err)
		}
	})
	t.Run("the Node is gone", func(t *testing.T) {
		s := newSlotServer("n1")
		s.cluster.Delete(fakes.NodesPath + "/n1")
		if tried, failed, err := s.check(t); strings.Contains(tried, "patchNode") || failed != "" || err != nil {
			t.Errorf("tried %q, of which %q failed, with the error %v", tried, failed, err)
		}
	})
}
