package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// allWarnings is a source with one warning of each kind.
type allWarnings struct{ agent.DataSource }

func (allWarnings) ReadDataStatus() (data agent.DataStatus) {
	for _, kind := range state.WarningKinds {
		data.Warnings = append(data.Warnings, state.NewWarnings(kind, lifecycle.Advice{Problem: describeWarning(kind) + ": a cause", Fix: "a fix"})...)
	}
	return data
}

func describeWarning(kind state.WarningKind) string { return "a warning of the kind " + string(kind) }

func TestWarnings_ReachEveryOutput(t *testing.T) {
	t.Parallel()
	s := newSite(t, true)
	var mutex sync.Mutex
	var events strings.Builder
	var patches int
	s.interceptor.Store(new(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // The cluster rejects an incomplete body.
		mutex.Lock()
		if strings.HasSuffix(r.URL.Path, "/events") {
			events.Write(body)
		} else if r.Method == http.MethodPatch {
			patches++
		}
		mutex.Unlock()
		r.Body = io.NopCloser(bytes.NewReader(body))
		s.cluster.ServeHTTP(w, r)
	})))
	read := func() (string, int) {
		mutex.Lock()
		defer mutex.Unlock()
		return events.String(), patches
	}
	s.data = allWarnings{}
	s.start("", "heal")
	s.sync()

	last := describeWarning(state.WarningKinds[len(state.WarningKinds)-1])
	sent, patchesBefore := read()
	for deadline := time.Now().Add(time.Minute); !strings.Contains(sent, last) && time.Now().Before(deadline); sent, _ = read() {
		time.Sleep(10 * time.Millisecond)
	}
	page := manual.Read(t, "docs/monitoring.md")
	nodeStatus, metrics := s.run("status"), s.metrics()
	fleetStatus := s.run("fleet", "status", "--kubeconfig", filepath.Join(s.dir, "kubeconfig"))
	for _, kind := range state.WarningKinds {
		for name, output := range map[string]struct{ text, want string }{
			"perch status":       {nodeStatus, describeWarning(kind) + ": a cause; a fix"},
			"perch fleet status": {fleetStatus, "cp-1: " + describeWarning(kind)},
			"the metrics":        {metrics, fmt.Sprintf("perch_warnings{kind=%q} 1", kind)},
			"the notifications":  {sent, describeWarning(kind)},
			"the manual":         {page, "`" + string(kind) + "`"},
		} {
			if !strings.Contains(output.text, output.want) {
				t.Errorf("%q is missing from %s:\n%s", output.want, name, output.text)
			}
		}
	}

	s.sync()
	if _, patchesAfter := read(); patchesAfter != patchesBefore {
		t.Errorf("unchanged warnings have caused %d requests", patchesAfter-patchesBefore)
	}
}
