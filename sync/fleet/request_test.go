package fleet

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

func TestAPIClient_RepeatsAWriteOnlyAfterAWebhookFailure(t *testing.T) {
	webhookFailure := respond(http.StatusInternalServerError, `Internal error occurred: failed calling webhook "policy.example.com"`)
	onWrite := func(s *server, handler http.HandlerFunc) {
		s.answers(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet {
				handler(w, r)
			}
		})
	}
	for name, test := range map[string]struct {
		handler    http.HandlerFunc
		isRepeated bool
	}{
		"a webhook cannot be called":   {webhookFailure, true},
		"a webhook denies the write":   {respond(http.StatusForbidden, `admission webhook "policy.example.com" denied the request`), false},
		"etcd times out":               {respond(http.StatusInternalServerError, "etcdserver: request timed out"), false},
		"the API server times out":     {respond(http.StatusGatewayTimeout, "Timeout: failed calling webhook"), false},
		"the response does not arrive": {func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			local, dead, cutOff, working := newServer(t), newServer(t), newServer(t), newServer(t)
			dead.Close()
			onWrite(local, test.handler)
			onWrite(cutOff, webhookFailure)
			client := openClient(t, newKubeletConfig(t, local, "token: kubelet-token", dead.URL, cutOff.URL, working.URL))
			err := patchOwnNode(t, client)
			if (err == nil) != test.isRepeated || (countRequests(working, http.MethodPatch) == 1) != test.isRepeated {
				t.Fatalf("the write returned %v, and the working server received %q; want it repeated: %t", err, working.got(), test.isRepeated)
			}
			if test.isRepeated && (patchOwnNode(t, client) != nil || countRequests(local, http.MethodPatch) != 1) {
				t.Errorf("the next write did not go to the working server; the local one received %q", local.got())
			}
		})
	}
	t.Run("a server that hangs does not use up the time", func(t *testing.T) {
		local, hung, working := newServer(t), newServer(t), newServer(t)
		onWrite(local, webhookFailure)
		hung.answers(testutil.NeverRespond)
		client := openClient(t, newKubeletConfig(t, local, "token: kubelet-token", hung.URL, working.URL))
		start := time.Now()
		if err := patchOwnNode(t, client); err != nil || time.Since(start) >= quick.request {
			t.Errorf("the write returned %v after %s, want success before a request times out", err, time.Since(start))
		}
	})
	t.Run("the webhook fails everywhere", func(t *testing.T) {
		local, other := newServer(t), newServer(t)
		onWrite(local, webhookFailure)
		onWrite(other, webhookFailure)
		if err := patchOwnNode(t, openClient(t, newKubeletConfig(t, local, "token: kubelet-token", other.URL))); err == nil || !strings.Contains(err.Error(), "failed calling webhook") {
			t.Errorf("the write returned %v, want the webhook's failure", err)
		}
	})
}
