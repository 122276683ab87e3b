package agent

import (
	"os"
	"testing"

	"github.com/perch-gitops/perch/sync/state"
)

func TestAgent_WaivesSlotsAndPeersSeparately(t *testing.T) {
	for name, test := range map[string]struct {
		isNewWorker, isAlone bool
		event                func(*cutOffNode)
		wantSlots, wantAlone bool
	}{
		"an ordinary change":                            {wantSlots: true},
		"a node without a fleet":                        {event: func(n *cutOffNode) { n.fleet.Fleet = NoFleet }},
		"an operator waives both":                       {isAlone: true, wantAlone: true},
		"an operator ends the wait of a running change": {event: func(n *cutOffNode) { n.Requests.SkipSlot() }, wantSlots: true, wantAlone: true},
		"a new worker skips only the slot":              {isNewWorker: true},
		"an operator waives both on a new worker":       {isNewWorker: true, isAlone: true, wantAlone: true},
		"unreadable manifests may include a server":     {isNewWorker: true, wantSlots: true, event: func(n *cutOffNode) { mustSucceed(n.t, os.RemoveAll(n.dir)) }},
		"a response counts even if it cannot be recorded": {isNewWorker: true, wantSlots: true, event: func(n *cutOffNode) {
			mustSucceed(n.t, os.RemoveAll(n.Store.Dir()), os.WriteFile(n.Store.Dir(), nil, 0o600))
			n.cluster.isReachable = true
			n.contact.check(n.t.Context())
			n.cluster.isReachable = false
		}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newCutOffNode(t, "proxy")
			mustSucceed(t, n.Store.Save(state.State{IsAwaitingCluster: test.isNewWorker}))
			if test.event != nil {
				test.event(n)
			}
			options := n.optionsFor(request{skipSlot: test.isAlone})
			if hasSlots, isAlone := options.Fleet.HasSlots(), options.Caller.IsAlone(); hasSlots != test.wantSlots || isAlone != test.wantAlone {
				t.Errorf("HasSlots() = %t and IsAlone() = %t, want %t and %t", hasSlots, isAlone, test.wantSlots, test.wantAlone)
			}
		})
	}
}

func TestAgent_RestartsInASlotOfItsOwn(t *testing.T) {
	for name, test := range map[string]struct {
		fleet                             Fleet
		isSyncAlone, isRestartAlone, want bool
	}{
		"an ordinary restart":      {fleet: &silentCluster{}, want: true},
		"only the sync goes alone": {fleet: &silentCluster{}, isSyncAlone: true, want: true},
		"the restart goes alone":   {fleet: &silentCluster{}, isRestartAlone: true},
		"a node without a fleet":   {fleet: NoFleet},
	} {
		t.Run(name, func(t *testing.T) {
			n := newCutOffNode(t)
			n.fleet.Fleet = test.fleet
			if got := n.restartOptions(&request{skipSlot: test.isSyncAlone}, test.isRestartAlone, false).Fleet.HasSlots(); got != test.want {
				t.Errorf("HasSlots() = %t, want %t", got, test.want)
			}
		})
	}
}
