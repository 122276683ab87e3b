package health

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestNode_ReportLocallySendsTheClusterNoRequest(t *testing.T) {
	t.Parallel()
	t.Run("it probes the node's own API server, but reads no Node", func(t *testing.T) {
		n, desired := newNodeWithAPIServer(t, apiServerScript{readyz: http.StatusInternalServerError, node: http.StatusForbidden})
		report, err := n.ReportLocally(t.Context(), desired.Running)
		if err != nil || report.Lockout != nil || report.Pods[0].Ready {
			t.Errorf("report = %+v, %v", report, err)
		}
	})
	t.Run("it does not probe the API server of another node", func(t *testing.T) {
		server := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("request for %s", r.URL) }))
		defer server.Close()
		n := ignoreReportTimeouts(newTestNode(t, &fakeKubelet{}, &runtime{}, Config{APIServer: server.URL}))
		if report, err := n.ReportLocally(t.Context(), nil); err != nil || report.APIServer != nil {
			t.Errorf("report = %+v, %v", report, err)
		}
	})
}
