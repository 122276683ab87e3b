package fleet

import (
	"reflect"
	"testing"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestBlock_NamesOnlyKnownCulprits(t *testing.T) {
	confirmed := new(originOf("c1", "d1"))
	records := []state.Record{recordOf("RolledBack", "c3", "d2")}
	change := func(causes state.Causes) *state.Transaction {
		return &state.Transaction{From: *confirmed, To: originOf("c3", "d2"), Causes: causes}
	}
	for name, test := range map[string]struct {
		node status.Node
		want lifecycle.Culprits
	}{
		"a finished rollback":     {status.Node{Confirmed: confirmed, Records: records}, lifecycle.Culprits{Commits: []string{"c3"}}},
		"an unfinished change":    {status.Node{Confirmed: confirmed, InProgress: change(state.Causes{})}, lifecycle.Culprits{Commits: []string{"c3"}}},
		"a new node":              {node: status.Node{Records: records}},
		"a change with no record": {node: status.Node{Confirmed: confirmed}},
		"an unfinished change of several commits": {
			status.Node{Confirmed: confirmed, InProgress: change(state.Causes{Base: "c1", Head: "c3", IsIncomplete: true})},
			lifecycle.Culprits{Range: "c1..c3"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			if got := findCulprits(test.node, "d2"); !reflect.DeepEqual(got, test.want) {
				t.Errorf("got %+v, want %+v", got, test.want)
			}
		})
	}
}
