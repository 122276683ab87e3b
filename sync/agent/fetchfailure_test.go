package agent_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// failFetches makes a site follow a server that responds with a status, until restore is called.
func (s *site) failFetches(code int) (restore func()) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }))
	s.t.Cleanup(server.Close)
	failing, err := gitsrc.New(gitsrc.Config{URL: server.URL + "/fleet.git", Ref: "main", Dir: filepath.Join(s.t.TempDir(), "git")})
	if err != nil {
		s.t.Fatal(err)
	}
	working := s.Poller.Source
	s.Poller.Source = failing
	return func() { s.Poller.Source = working }
}

func TestAgent_ReportsThatItCannotFetch(t *testing.T) {
	for code, isImmediate := range map[int]bool{http.StatusUnauthorized: true, http.StatusForbidden: true, http.StatusBadGateway: false} {
		t.Run(http.StatusText(code), func(t *testing.T) {
			s := newSite(t)
			s.push("etcd:1")
			s.sync(lifecycle.Confirmed)
			restore := s.failFetches(code)
			s.sync(lifecycle.Failed)
			s.wantWarning(state.WarningSource, isImmediate)
			if result := s.Reconcile(t.Context(), agent.TriggerRequeue); result.Outcome != lifecycle.Failed || s.Status().FetchFailure() == nil {
				t.Fatalf("a sync without a poll has hidden the failure: %+v", result)
			}

			s.Status().FetchFailure().Since = time.Now().Add(-15 * time.Minute)
			s.rebuild()
			s.sync(lifecycle.Failed)
			if message := s.wantWarning(state.WarningSource, true); strings.Contains(message, "127.0.0.1") {
				t.Errorf("the warning contains the error: %s", message)
			}

			restore()
			s.sync(lifecycle.Unchanged)
			s.wantWarning(state.WarningSource, false)
		})
	}
}

func TestAgent_RemembersASyncThatItCannotSave(t *testing.T) {
	s := newSite(t)
	record := filepath.Join(s.Store.Dir(), "last-sync.json")
	if err := os.Mkdir(record, 0o700); err != nil {
		t.Fatal(err)
	}
	s.failFetches(http.StatusBadGateway)
	s.sync(lifecycle.Failed)
	if last := s.Store.UnsavedLastSync(); last == nil || !strings.Contains(last.Error, "502") {
		t.Errorf("the unsaved record is %+v", last)
	}
	if err := os.Remove(record); err != nil {
		t.Fatal(err)
	}
	if s.sync(lifecycle.Failed); s.Store.UnsavedLastSync() != nil {
		t.Error("an outdated record hides the one on disk")
	}
}
