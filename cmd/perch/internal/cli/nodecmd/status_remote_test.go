package nodecmd

import (
	"cmp"
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/internal/kubeconfig"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// nodeClock is years behind the reader's clock.
var nodeClock = time.Date(2020, time.March, 1, 12, 0, 0, 0, time.UTC)

func encodeStatusFile(node string, age time.Duration) string {
	origin := state.Origin{Digest: "d1", Commit: "c1", Subject: "Raise the\x1b limit"}
	snapshot := status.Snapshot{
		Time:    nodeClock.Add(-age),
		Status:  status.Node{Name: node, AgentRunning: true, Health: status.Healthy, Confirmed: &origin, Held: &state.Hold{Since: nodeClock.Add(-time.Hour), Reason: "new disk"}},
		History: state.History{Node: node, Revisions: []state.HistoryEntry{{Record: state.Record{Origin: origin}}}},
	}
	return string(snapshot.Encode())
}

// serveStatusFile sets $KUBECONFIG to a cluster whose node cp-1 follows the path "production".
func serveStatusFile(t *testing.T, respond func() (code int, body string)) {
	t.Helper()
	var node corev1.Node
	node.Labels = map[string]string{fleet.LabelStep: "c1"}
	node.Annotations = map[string]string{fleet.AnnotationDesired: "c1", fleet.AnnotationRoute: "c1", fleet.AnnotationPath: "production"}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /api/v1/nodes/cp-1", func(w http.ResponseWriter, _ *http.Request) {
		if err := json.NewEncoder(w).Encode(node); err != nil {
			t.Error(err)
		}
	})
	mux.HandleFunc("GET /api/v1/nodes/cp-1/proxy/logs/perch/status", func(w http.ResponseWriter, request *http.Request) {
		code, body := respond()
		if request.Header.Get("Accept") != "*/*" { // A real kubelet does the same.
			code = http.StatusNotAcceptable
		}
		w.Header().Set("Date", nodeClock.Format(http.TimeFormat))
		w.WriteHeader(code)
		_, _ = io.WriteString(w, body)
	})
	server := httptest.NewTLSServer(mux)
	t.Cleanup(server.Close)
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	data, err := kubeconfig.Encode(kubeconfig.Cluster{Server: server.URL, CertificateAuthorityData: authority}, kubeconfig.User{Token: "admin"})
	file := filepath.Join(t.TempDir(), "kubeconfig")
	if err := errors.Join(err, os.WriteFile(file, data, 0o600)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KUBECONFIG", file)
}

func runReader(ctx context.Context, configPath, args string) (output string, code int) {
	o := &cli.Options{ConfigPath: configPath}
	root := &cobra.Command{Use: "perch", SilenceUsage: true}
	root.AddCommand(NewStatusCommand(o), NewHistoryCommand(o))
	var out strings.Builder
	root.SetOut(&out)
	root.SetErr(&out)
	root.SetArgs(strings.Fields(args))
	err := root.ExecuteContext(ctx)
	if failure, ok := errors.AsType[*cli.ExitError](err); ok {
		code = failure.Code
	} else if err != nil {
		code = cli.ExitUsage
	}
	return out.String(), code
}

func TestRemoteReader_ShowsANodeOrTheSSHCommand(t *testing.T) {
	const ssh = "ssh -t cp-1 sudo perch status"
	fresh := encodeStatusFile("cp-1", 20*time.Second)
	for name, test := range map[string]struct {
		args, body, localNode string
		response, code        int
		want                  []string
	}{
		"the status":                  {want: []string{"path production", "20s ago", " healthy", "(60m ago): new disk"}},
		"the history":                 {args: "history cp-1", want: []string{"20s ago", "Raise the limit"}},
		"JSON":                        {args: "status cp-1 -o json", want: []string{`"observedAt": "2020-03-01T11:59:40Z"`}},
		"a killed agent":              {body: encodeStatusFile("cp-1", time.Hour), code: 1, want: []string{"unknown", "killed", ssh}},
		"no status file":              {response: http.StatusNotFound, code: 1, want: []string{"no status file", ssh}},
		"no permission":               {response: http.StatusForbidden, code: 1, want: []string{"cluster administrator", ssh}},
		"a stopped kubelet":           {args: "status cp-1 --watch", response: http.StatusServiceUnavailable, code: 1, want: []string{"503", ssh}},
		"a host without a Node":       {args: "history etcd-1", code: 1, want: []string{"404", "ssh -t etcd-1 sudo perch history"}},
		"another node's file":         {body: encodeStatusFile("cp-2", 0), code: 1, want: []string{`"cp-2"`, ssh}},
		"a huge file":                 {body: fresh + strings.Repeat(" ", 2<<20), code: 1, want: []string{"exceeds", ssh}},
		"a malformed file":            {body: "\x1b[2J", code: 1, want: []string{ssh}},
		"a phase without its change":  {body: strings.Replace(fresh, `"state":""`, `"state":"Degraded"`, 1), want: []string{"Confirmed"}},
		"another cluster":             {args: "status cp-1 --path staging", code: 2, want: []string{"do not follow the path staging", ssh}},
		"an invalid name":             {args: "status ..", code: 2, want: []string{"invalid node name"}},
		"no name on a laptop":         {args: "status", code: 2, want: []string{"`perch status NODE`"}},
		"a cluster without a name":    {args: "status --context a", localNode: "cp-1", code: 2, want: []string{"require NODE"}},
		"the node's own name":         {localNode: "cp-1", want: []string{"no revision from Git"}},
		"its own name with a cluster": {args: "status cp-1 --path production", localNode: "cp-1", want: []string{"new disk"}},
		"another name on a node":      {localNode: "cp-2", want: []string{"new disk"}},
	} {
		t.Run(name, func(t *testing.T) {
			serveStatusFile(t, func() (int, string) { return cmp.Or(test.response, http.StatusOK), cmp.Or(test.body, fresh) })
			dir := t.TempDir()
			if test.localNode != "" {
				agenttest.WriteConfig(t, dir, "source: {url: $DIR/fleet}", fmt.Sprintf("node: {name: %s}", test.localNode))
			}
			output, code := runReader(t.Context(), dir+"/perch.yaml", cmp.Or(test.args, "status cp-1"))
			for _, want := range test.want {
				if code != test.code || !strings.Contains(output, want) {
					t.Errorf("want exit code %d and %q, got %d:\n%s", test.code, want, code, output)
				}
			}
			if strings.Contains(output, "\x1b") || (code != 0 && strings.Contains(output, "healthy")) {
				t.Errorf("the output has an escape or a false claim: %q", output)
			}
			if name == "JSON" && !json.Valid([]byte(output)) {
				t.Errorf("invalid JSON:\n%s", output)
			}
		})
	}
}

func TestRemoteReader_WatchOutlastsAnOutage(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var requests atomic.Int32
	serveStatusFile(t, func() (int, string) {
		count := requests.Add(1)
		if count == 1 {
			return http.StatusOK, encodeStatusFile("cp-1", 0)
		}
		if count == 3 {
			cancel()
		}
		return http.StatusServiceUnavailable, ""
	})
	output, code := runReader(ctx, t.TempDir()+"/perch.yaml", "status cp-1 --watch")
	if code != 0 || strings.Count(output, "new disk") != 1 || strings.Count(output, "ssh -t cp-1") != 1 {
		t.Errorf("want one status and one error, got exit code %d:\n%s", code, output)
	}
}
