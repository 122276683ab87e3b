package fleet

import (
	"net/http"
	"testing"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

func TestAClusterIsThereIfItsAPIServerAnswers(t *testing.T) {
	server := newServer(t)
	c := Config{Access: apiclient.Access{Kubeconfig: server.kubeconfig(t, "token: t"), Node: "cp-1"}}
	for code, want := range map[int]bool{http.StatusOK: true, http.StatusNotFound: true, http.StatusForbidden: true, http.StatusUnauthorized: true, http.StatusBadGateway: false} {
		server.answers(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(code)
			_, _ = w.Write([]byte("{}"))
		})
		if got := apiclient.IsReachable(t.Context(), c.Access); got != want {
			t.Errorf("after %d: %t", code, got)
		}
	}
	server.Close()
	if apiclient.IsReachable(t.Context(), c.Access) {
		t.Error("a server that is off answers")
	}
	if apiclient.IsReachable(t.Context(), apiclient.Access{Kubeconfig: "/none", Node: "cp-1"}) {
		t.Error("without a kubeconfig somebody answers")
	}
}
