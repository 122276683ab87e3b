package rehearsal

import (
	"net/http"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/temppod"
)

// These faults are the denials of kube-apiserver with the plugin ImagePolicyWebhook, and an error without a verdict.
const (
	refusedBackend = `pods "perch-rehearsal" is forbidden: Post "https://127.0.0.1:1323/?timeout=30s": ` +
		"dial tcp 127.0.0.1:1323: connect: connection refused"
	deniedImage   = `pods "perch-rehearsal" is forbidden: one or more images rejected by webhook backend`
	slowAdmission = "Timeout: request did not complete within requested timeout"
)

// admissionFaults holds the status with which a scripted API server sends each of them.
var admissionFaults = map[string]int{
	refusedBackend: http.StatusForbidden,
	deniedImage:    http.StatusForbidden,
	slowAdmission:  http.StatusGatewayTimeout,
}

func TestRehearser_ComparesAdmission(t *testing.T) {
	const onlyNew = "no verdict on new-pods, because only with the new manifests, the API server does not admit the check's new Pod: 403 Forbidden: "
	// The URL may come from a Secret, so it loses its path and its query.
	quotedBackend := strings.Replace(refusedBackend, "/?timeout=30s", "", 1)
	for _, tt := range []struct {
		name string
		// faults starts with the new control plane, which the current one follows.
		faults []string
		// addsPod adds a Pod that may be the backend.
		addsPod, isOverridden bool

		verdict                 temppod.Verdict
		message                 string
		wantAnswer, wantRefusal bool
	}{
		{name: "the Pod is admitted", verdict: temppod.Passed, wantAnswer: true},
		{
			name: "only the new server denies the Pod", faults: []string{deniedImage},
			verdict: temppod.Inconclusive, message: onlyNew + deniedImage, wantAnswer: true,
		},
		{
			name: "the current server denies it too", faults: []string{deniedImage, deniedImage},
			verdict: temppod.Passed, message: "skipped new-pods", wantAnswer: true,
		},
		{
			name: "the new backend refuses the connection", faults: []string{refusedBackend},
			verdict: temppod.Inconclusive, message: onlyNew + quotedBackend, wantAnswer: true, wantRefusal: true,
		},
		{
			name: "it replaces a backend that answers", faults: []string{refusedBackend, deniedImage},
			verdict: temppod.Inconclusive, message: onlyNew + quotedBackend, wantAnswer: true, wantRefusal: true,
		},
		{
			name: "the backend is down for the current server too", faults: []string{refusedBackend, refusedBackend},
			verdict: temppod.Passed, message: "skipped new-pods", wantAnswer: true,
		},
		{
			name: "another Pod of the commit may be the backend", faults: []string{refusedBackend}, addsPod: true,
			verdict: temppod.Inconclusive, message: onlyNew + quotedBackend, wantAnswer: true,
		},
		{
			name: "the current server gives no verdict", faults: []string{refusedBackend, slowAdmission},
			verdict: temppod.Inconclusive, message: "could not be repeated with the current manifests",
		},
		{
			name: "the new server never gives a verdict", faults: []string{slowAdmission, "", slowAdmission},
			verdict: temppod.Inconclusive, message: "no verdict on new-pods, because create a new Pod: 504",
		},
		{
			name: "the check is overridden", faults: []string{refusedBackend}, isOverridden: true,
			verdict: temppod.Passed, message: "skipped new-pods, because the fleet file overrides it",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r, c := newScriptedCluster(t, tt.faults...)
			incoming := render.Manifests{parse(t, apiServerYAML, "--v=2", "--v=3")}
			if tt.addsPod {
				incoming = append(incoming, parse(t, pluginYAML))
			}
			change := c.newChange(incoming...)
			change.Installed = change.Installed[:2] // The check needs no scheduler.
			change.Resulting = append(incoming, change.Installed[0])
			if tt.isOverridden {
				change.OverriddenChecks = []string{CheckNewPods}
			}
			result := runChecks(t, r, change)
			wantResult(t, result, tt.verdict, tt.message)
			namesAddress := strings.Contains(result.BackendRefusal, "127.0.0.1:1323")
			if result.HasAdmissionVerdict != tt.wantAnswer || namesAddress != tt.wantRefusal || (result.BackendRefusal != "") != tt.wantRefusal {
				t.Errorf("result = %+v, want a verdict of admission: %t, and a refused backend: %t", result, tt.wantAnswer, tt.wantRefusal)
			}
		})
	}
}
