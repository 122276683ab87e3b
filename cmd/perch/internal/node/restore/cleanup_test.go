package restore

import (
	"testing"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/state"
)

func TestRunner_PausesOnlyForAgentsThatCanAct(t *testing.T) {
	r := &Runner{journal: &state.Restore{Members: []state.EtcdMember{{Name: "cp-1"}}, LeftOut: []state.EtcdMember{{Name: "cp-2"}}}}
	for name, want := range map[string]bool{"cp-1": false, "cp-2": false, "worker": true} {
		if got := r.hasOtherAgents([]fleet.Member{{Node: rule.Node{Name: name}}}); got != want {
			t.Errorf("hasOtherAgents(%s) = %t, want %t", name, got, want)
		}
	}
}
