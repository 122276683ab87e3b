package restore

import (
	"testing"

	"github.com/perch-gitops/perch/sync/etcd"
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
