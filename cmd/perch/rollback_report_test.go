package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/fleet"
)

// A node reports a rollback while it is in progress. If it abandoned that request, a slow API server could apply it after
// the report of the result, and the Node would show the outcome of the previous change.
func TestRollback_DoesNotAbandonItsReport(t *testing.T) {
	t.Parallel()
	s := newSite(t, true)
	hasArrived := make(chan struct{})
	wasAbandoned := make(chan bool, 1)
	var first sync.Once
	s.interceptor.Store(new(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		if bytes.Contains(body, []byte(`"`+fleet.AnnotationBlocked+`":"`)) {
			first.Do(func() {
				close(hasArrived)
				select {
				case <-r.Context().Done():
					wasAbandoned <- true
				case <-time.After(2 * time.Second):
					wasAbandoned <- false
				}
			})
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		s.cluster.ServeHTTP(w, r)
	})))
	s.becomesHealthy = hasArrived // The rollback ends while its report is under way.

	s.push(fmt.Sprintf(versionOfEtcd, "666"))
	s.sync()

	if <-wasAbandoned {
		t.Error("the agent abandoned the report of the rollback")
	}
	if member, _ := s.member("RolledBack"); member.Outcome != "RolledBack" {
		t.Errorf("the Node shows the outcome %s, want RolledBack", member.Outcome)
	}
}
