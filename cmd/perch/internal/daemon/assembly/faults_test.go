package assembly

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestNode_RecordsAReceiverThatRejectsIt(t *testing.T) {
	for code, want := range map[int]int{http.StatusNotFound: 1, http.StatusBadRequest: 1, http.StatusTooManyRequests: 0, http.StatusBadGateway: 0, http.StatusOK: 0} {
		t.Run(http.StatusText(code), func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }))
			defer server.Close()
			c := config.AgentConfiguration{State: config.State{Dir: t.TempDir()}, Notifications: []notify.Config{{URL: server.URL + "/token"}}}
			n := unassembledNode(c, logrus.New())
			n.options.Faults = &faults.Set{}
			attempted := make(chan struct{}, 1)
			report, stop := n.startNotifier(t.Context(), status.Node{}, func(string) { wait.Wake(attempted) })
			defer stop()
			report(status.Node{LastSync: &state.LastSync{Outcome: lifecycle.Degraded, Error: "etcd is down", Time: time.Now()}})
			<-attempted
			if got := n.options.Faults.List(); len(got) != want || (want > 0 && strings.Contains(got[0].Summary+got[0].Cause.Error(), "token")) {
				t.Errorf("the faults are %v, want %d without the URL", got, want)
			}
		})
	}
}
