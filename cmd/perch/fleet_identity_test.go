package main

import (
	"bytes"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
)

// failFirstNodeList makes a site's cluster respond to the next list of Nodes with an error. It returns a log of the writes.
func failFirstNodeList(s *site, code int, retryAfter string) *requestLog {
	var hasFailed atomic.Bool
	writes := &requestLog{}
	s.interceptor.Store(new(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/api/v1/nodes" && !hasFailed.Swap(true) {
			w.Header().Set("Retry-After", retryAfter)
			w.WriteHeader(code)
			return
		}
		if r.Method != http.MethodGet {
			writes.add(r.Method + " " + r.URL.Path + "\n")
		}
		s.cluster.ServeHTTP(w, r)
	})))
	return writes
}

func TestFleetCommands_OnlyPauseAClusterThatTheyCannotIdentify(t *testing.T) {
	t.Parallel()
	s := newSite(t, true)
	s.member("Confirmed")
	s.stop()
	const unknown = "cannot tell whether its nodes follow the path staging"
	const busy, unavailable = http.StatusTooManyRequests, http.StatusServiceUnavailable
	for _, test := range []struct {
		args, retryAfter, want string
		response, code         int
	}{
		{args: "fleet pause --reason r --path staging", response: unavailable, want: "path unknown"},
		{args: "fleet resume --path staging", response: unavailable, code: cli.ExitFailed, want: unknown},
		{args: "fleet resume --path staging", response: busy, retryAfter: "3600", code: cli.ExitFailed, want: unknown},
		{args: "fleet resume --path staging", response: http.StatusUnauthorized, code: cli.ExitFailed, want: "401"},
		{args: "fleet unlock cp-1 --reason r --path staging", response: unavailable, code: cli.ExitFailed, want: unknown},
		{args: "fleet enroll cp-1 --path staging", response: unavailable, code: cli.ExitFailed, want: unknown},
		{args: "retry --fleet --reason r --path staging", response: unavailable, code: cli.ExitFailed, want: unknown},
		{args: "fleet resume --path staging", response: busy, retryAfter: "1", code: cli.ExitUsage, want: "do not follow the path"},
		{args: "fleet resume --path staging", response: http.StatusForbidden, want: "resumed"},
		{args: "fleet pause --reason r", response: unavailable, want: "paused"},
		{args: "fleet resume", response: unavailable, want: "resumed"},
	} {
		writes := failFirstNodeList(s, test.response, test.retryAfter)
		var out bytes.Buffer
		code := Main(append(strings.Fields(test.args), "--kubeconfig", filepath.Join(s.dir, "kubeconfig"), "--config", s.config), &out, &out)
		if hasWritten := writes.String() != ""; code != test.code || !strings.Contains(out.String(), test.want) || hasWritten != (code == 0) {
			t.Errorf("%s after a %d: exit code %d, want %d and %q:\n%s\nwrites:\n%s", test.args, test.response, code, test.code, test.want, &out, writes)
		}
	}
}

func TestFleetStatus_WaitsForABusyServerWithTheKubeletsIdentity(t *testing.T) {
	t.Setenv("KUBECONFIG", "")
	s := newSite(t, true)
	s.member("Confirmed")
	s.stop()
	config := agenttest.Config(s.dir, "source: {url: "+s.repo.Dir+"}", "kubernetes: {identity: kubelet}")
	s.write("perch.yaml", strings.Replace(config, "kubelet: {", "kubelet: {kubeconfig: "+s.dir+"/kubeconfig, ", 1))
	failFirstNodeList(s, http.StatusTooManyRequests, "1")
	if text := s.run("fleet", "status"); !strings.Contains(text, "cp-1") {
		t.Errorf("want the node in:\n%s", text)
	}
}
