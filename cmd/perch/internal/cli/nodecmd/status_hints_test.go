package nodecmd

import (
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func formatStatus(t *testing.T, node status.Node) string {
	t.Helper()
	var out strings.Builder
	if err := printStatus(&out, node, time.Now(), 0); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestStatus_NamesTheNodesOwnRuntime(t *testing.T) {
	for address, want := range map[string]string{
		"unix:///var/run/crio/crio.sock":         "`journalctl -u crio -e`\n",
		"unix:///run/containerd/containerd.sock": "`journalctl -u containerd -e`\n",
		"unix:///run/other.sock":                 "is not responding\n",
	} {
		live := &health.Report{Kubelet: health.EndpointStatus{Healthy: true}, Runtime: health.EndpointStatus{Address: address}}
		if got := formatStatus(t, status.Node{Live: live}); !strings.Contains(got, want) {
			t.Errorf("the status lacks %q:\n%s", want, got)
		}
	}
}

func TestStatus_ShowsAnInterruptionOnlyUntilAnAgentRuns(t *testing.T) {
	last := &state.LastSync{Outcome: lifecycle.Interrupted, Error: "stopped during the change"}
	for _, isRunning := range []bool{false, true} {
		if got := formatStatus(t, status.Node{AgentRunning: isRunning, LastSync: last}); strings.Contains(got, last.Error) == isRunning {
			t.Errorf("with a running agent = %t, the status is:\n%s", isRunning, got)
		}
	}
}
