package state_test

import (
	"testing"

	"github.com/perch-gitops/perch/sync/state"
)

func TestRequestRestart_DoesNotExtendAloneToOtherPods(t *testing.T) {
	request := func(isAlone bool, pods ...string) state.RestartRequest {
		return state.RestartRequest{Alone: isAlone, Pods: pods}
	}
	for name, tt := range map[string]struct{ pending, next, want state.RestartRequest }{
		"all Pods are pending":        {request(false), request(true, "a"), request(false)},
		"another Pod is pending":      {request(false, "b"), request(true, "a"), request(false, "a", "b")},
		"another is pending alone":    {request(true, "b"), request(false, "a"), request(false, "a", "b")},
		"both requests are alone":     {request(true, "b"), request(true, "a"), request(true, "a", "b")},
		"the request is repeated":     {request(false, "a"), request(true, "a"), request(true, "a")},
		"the request is for all Pods": {request(false, "a"), request(true), request(true)},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for _, r := range []state.RestartRequest{tt.pending, tt.next} {
				if err := state.RequestRestart(dir, r); err != nil {
					t.Fatal(err)
				}
			}
			if got := state.ReadRestartRequest(dir); got == nil || !got.Equal(tt.want) {
				t.Errorf("got %+v, want %+v", got, tt.want)
			}
		})
	}
}
