package restore

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

func TestPlan_SkipsTheDrillOnlyForKnownDataInAnOutage(t *testing.T) {
	var (
		serving  = etcd.ProbeResult{Name: "cp-1", IsRunning: true, ClusterID: 1, HasLeader: true}
		isolated = etcd.ProbeResult{Name: "cp-1", IsRunning: true, ClusterID: 1}
		stopped  = etcd.ProbeResult{Name: "cp-1"}
	)
	for name, test := range map[string]struct {
		request  Request
		own      etcd.ProbeResult
		wantSkip bool
	}{
		"the first node always runs it":            {request: Request{Backup: "b"}, own: isolated},
		"a joining node with a quorum runs it":     {request: Request{Backup: "b", Join: "id"}, own: serving},
		"a joining node without a quorum skips it": {request: Request{Backup: "b", Join: "id"}, own: isolated, wantSkip: true},
		"the data of a running member needs none":  {request: Request{FromMember: true}, own: isolated, wantSkip: true},
		"the file of a stopped member needs it":    {request: Request{FromMember: true}, own: stopped},
	} {
		t.Run(name, func(t *testing.T) {
			p := &plan{name: "cp-1", probes: []etcd.ProbeResult{{Name: "cp-2", HasLeader: true}, test.own}}
			if reason := p.explainSkippedDrill(test.request); (reason != "") != test.wantSkip {
				t.Errorf("explainSkippedDrill() = %q, want a reason: %t", reason, test.wantSkip)
			}
		})
	}
}

// stoppedNode is a node whose kubelet does not respond.
type stoppedNode struct{ Node }

func (stoppedNode) CheckRunning(context.Context) error {
	return errors.New("the kubelet does not respond")
}

func TestRunner_RefusesToWaitForAStoppedKubelet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		console := &agreeingConsole{}
		r := &Runner{Operator: operator.Operator{Console: console}, machine: Machine{Node: stoppedNode{}}, dir: manifestdir.New(t.TempDir())}
		r.machine.Config.Kubelet.Restart = []string{"systemctl", "restart", "kubelet"}
		wantError(t, r.checkKubelet(t.Context(), &plan{}), "start it with `systemctl restart kubelet`")
		if !strings.Contains(console.String(), "Waiting: the kubelet does not respond.") {
			t.Errorf("output = %q, want the reason for the wait", console)
		}
	})
}
