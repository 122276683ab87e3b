package assembly

import (
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/etcd"
)

// A search for dropped keys may outlast the watchdog's timeout, and nothing else feeds the watchdog between its steps.
func TestNode_FeedsTheWatchdogWhileItSearchesEtcd(t *testing.T) {
	heartbeats := 0
	n := &Node{options: Options{OnHeartbeat: func(time.Duration) { heartbeats++ }}}
	err := n.newStorageReader().VisitStorage(t.Context(), etcd.Storage{}, "/registry/", "", func(string, []byte) {})
	if err == nil {
		t.Error("a storage without endpoints was searched")
	}
	if heartbeats != 1 {
		t.Errorf("the watchdog was fed %d times, want once", heartbeats)
	}
}
