package rehearsal

import (
	"net/http"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/temppod"
)

// These faults are authorization webhooks, and servers that cannot complete the check.
const (
	failsClosed       = "a webhook fails closed"
	failsInNamespaces = "a webhook for namespaces fails closed"
	failsOpen         = "a webhook fails open"
	deniesStrangers   = "a webhook denies strangers"
	dropsRead         = "a read gets no response"
	failsBinding      = "the RoleBinding times out"
	losesBinding      = "the RoleBinding cannot be stored"
	deniesBinding     = "admission denies the RoleBinding"
)

// authorize returns the status with which a fault ends a request, or zero.
func (c *scriptedCluster) authorize(fault, path string) int {
	isBinding := strings.HasSuffix(path, "/rolebindings")
	c.hasBinding = c.hasBinding || (isBinding && fault == failsOpen)
	isConfigMap := strings.HasSuffix(path, "/configmaps/extension-apiserver-authentication")
	switch {
	case fault == failsClosed && path == "/api", fault == failsInNamespaces && isConfigMap,
		fault == losesBinding && isBinding:
		return http.StatusInternalServerError
	case fault == failsOpen && (strings.HasSuffix(path, "/secrets") || (isConfigMap && !c.hasBinding)):
		return http.StatusInternalServerError
	case fault == deniesStrangers && (path == "/api" || isConfigMap), fault == deniesBinding && isBinding:
		return http.StatusForbidden
	case fault == dropsRead && isConfigMap:
		panic(http.ErrAbortHandler)
	case fault == failsBinding && isBinding:
		return http.StatusGatewayTimeout
	default:
		return 0
	}
}

func TestRehearser_ComparesAuthorizers(t *testing.T) {
	const onlyNew = "no verdict on authorizers, because only with the new manifests, the authorizers give no decision"
	for _, tt := range []struct {
		name string
		// faults holds those of the new control plane, of the current one, and of the new one again.
		faults []string
		// addsPod adds a Pod that may be the webhook.
		addsPod bool

		verdict                  temppod.Verdict
		message                  string
		shortage                 temppod.Shortage
		wantWorking, wantFailure bool
	}{
		{name: "both reads are allowed", verdict: temppod.Passed, wantWorking: true},
		{name: failsOpen, faults: []string{failsOpen, "", failsOpen}, verdict: temppod.Passed, wantWorking: true},
		{name: deniesStrangers, faults: []string{deniesStrangers, "", deniesStrangers}, verdict: temppod.Passed, wantWorking: true},
		{name: "the webhook fails only once", faults: []string{failsClosed}, verdict: temppod.Passed, wantWorking: true},
		{
			name: failsClosed, faults: []string{failsClosed, "", failsClosed},
			verdict: temppod.Inconclusive, message: onlyNew, wantFailure: true,
		},
		{
			name: failsInNamespaces, faults: []string{failsInNamespaces, "", failsInNamespaces},
			verdict: temppod.Inconclusive, message: onlyNew, wantFailure: true,
		},
		{
			name: "the webhook is down for the current server too", faults: []string{failsClosed, failsClosed, failsClosed},
			verdict: temppod.Inconclusive, message: "authorizers, because it fails with the current manifests too",
		},
		{
			name: "another Pod of the commit may be the webhook", faults: []string{failsClosed, "", failsClosed}, addsPod: true,
			verdict: temppod.Inconclusive, message: "authorizers, because it failed, possibly for lack of a container",
		},
		{
			name: failsBinding, faults: []string{failsBinding, "", failsBinding},
			verdict: temppod.Inconclusive, message: "authorizers, because create a RoleBinding: 504",
			shortage: temppod.LacksTime,
		},
		{
			name: losesBinding, faults: []string{losesBinding, "", losesBinding},
			verdict: temppod.Inconclusive, message: "authorizers, because create a RoleBinding: 500",
		},
		{
			name: dropsRead, faults: []string{dropsRead, "", dropsRead},
			verdict: temppod.Inconclusive, message: "authorizers, because an ordinary user got no response",
			shortage: temppod.LacksTime,
		},
		{name: deniesBinding, faults: []string{deniesBinding}, verdict: temppod.Passed, message: "skipped authorizers"},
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
			change.OverriddenChecks = []string{CheckNewTokens} // It also reads /api.
			result := runChecks(t, r, change)
			wantResult(t, result, tt.verdict, tt.message)
			if result.Shortage != tt.shortage {
				t.Errorf("shortage = %b, want %b", result.Shortage, tt.shortage)
			}
			if result.HasWorkingAuthorizers != tt.wantWorking || (result.AuthorizerFailure != "") != tt.wantFailure {
				t.Errorf("result = %+v, want working authorizers: %t, and a failure: %t", result, tt.wantWorking, tt.wantFailure)
			}
		})
	}
}
