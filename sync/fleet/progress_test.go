package fleet

import (
	"testing"

	"github.com/perch-gitops/perch/sync/status"
)

func TestCluster_QueuesNoStepOfAWorker(t *testing.T) {
	for _, summary := range []*status.ControlPlane{nil, {}} {
		c := New(Config{}, t.TempDir())
		c.buildMetadata(status.Node{ControlPlane: summary}, nil)
		for _, step := range []string{"rehearsing", "soaking"} { // Nothing serves the queue, which must not block.
			c.ReportActivity(status.Activity{Step: step})
		}
		if isQueued := c.progress.newest != nil; isQueued != (summary != nil) {
			t.Errorf("the control plane %v has queued %v", summary, c.progress.newest)
		}
	}
}
