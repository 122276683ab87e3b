package status_test

import (
	"testing"

	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// The last sync is from before a hold was released, or from before the change that is under way now.
func TestWhatTheLastSyncWaitedForIsSaidOnlyAsLongAsItIsSo(t *testing.T) {
	held := state.Holds{Node: &state.Hold{}, Pods: map[string]state.Hold{"kube-system/etcd": {}}}
	changing := state.State{InProgress: &state.Transaction{}}
	degraded := state.State{InProgress: &state.Transaction{StuckReason: "slow"}}
	for _, c := range []struct {
		name  string
		what  string
		state state.State
		holds state.Holds
		want  bool
	}{
		{"a hold", "hold", state.State{}, held, true},
		{"a hold that is released", "hold", state.State{}, state.Holds{}, false},
		{"a held Pod", "podHold", state.State{}, held, true},
		{"a Pod that is released", "podHold", state.State{}, state.Holds{Node: &state.Hold{}}, false},
		{"a window", "window", state.State{}, state.Holds{}, true},
		{"a window that has opened, and it has begun", "window", changing, state.Holds{}, false},
		{"a node that is unhealthy, and left alone", "hold", degraded, held, true},
	} {
		if got := status.New(c.state, c.holds, &state.LastSync{Wait: &state.Wait{Check: c.what}}).Wait; (got != nil) != c.want {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
	if got := status.New(state.State{}, held, nil).Wait; got != nil {
		t.Errorf("without a sync: %+v", got)
	}
}
