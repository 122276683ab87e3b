package rehearsal

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/temppod"
)

func TestRunOwnProbes_FailsOnlyDefinitely(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		status, _ := strconv.Atoi(strings.TrimPrefix(request.URL.Path, "/")) // Each path below is a number.
		w.WriteHeader(status)
	}))
	defer server.Close()
	const secure = "httpGet: {scheme: HTTPS, port: 6443, "
	for handler, want := range map[string]temppod.Verdict{
		"tcpSocket: {port: 6443}":           temppod.Passed,
		secure + "path: /200}":              temppod.Passed,
		secure + "path: /401}":              temppod.Failed,
		secure + "path: /404}":              temppod.Failed,
		"httpGet: {port: 6443, path: /200}": temppod.Failed,
		secure + "path: /429}":              "",
		secure + "path: /500}":              temppod.Skipped,
		secure + "path: /401, httpHeaders: [{name: Authorization, value: Bearer a}]}": temppod.Skipped,
		"httpGet: {scheme: HTTPS, port: 3990, path: /401}":                            temppod.Skipped,
		"exec: {command: [check]}":                                                    temppod.Skipped,
	} {
		t.Run(handler, func(t *testing.T) {
			manifest := parse(t, apiServerYAML, "tcpSocket: {port: 6443}", handler)
			component, _ := temppod.FindComponent(render.Manifests{manifest}, controlplane.APIServer)
			listeners, _ := component.Listeners()
			err := runOwnProbes(t.Context(), component, []temppod.Listener{{Listener: listeners[0], Address: server.Listener.Addr().String()}})
			if got := temppod.VerdictOf(err); got != want {
				t.Errorf("verdict = %q (%v), want %q", got, err, want)
			}
		})
	}
}
