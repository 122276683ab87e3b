package state_test

import (
	"testing"

	"github.com/perch-gitops/perch/sync/state"
)

const inconclusiveRehearsal = `"rehearsal": {"digest": "next", "inconclusive": [{"pod": "kube-system/kube-apiserver", "reason": "no memory"}]`

func TestRead_RepeatsAnInconclusiveRehearsalOfTheLastRelease(t *testing.T) {
	for name, test := range map[string]struct {
		fields string
		isKept bool
	}{
		"its commit has not started":    {inconclusiveRehearsal + `}, "confirmed": {"digest": "first"}`, false},
		"its commit is in progress":     {inconclusiveRehearsal + `}, "inFlight": {"to": {"digest": "next"}}`, true},
		"its commit is confirmed":       {inconclusiveRehearsal + `}, "confirmed": {"digest": "next"}`, true},
		"its commit waits for a server": {inconclusiveRehearsal + `, "backendRefusal": "refused"}`, true},
		"it has passed":                 {`"rehearsal": {"digest": "next"}`, true},
	} {
		t.Run(name, func(t *testing.T) {
			if got := openWithFields(t, test.fields).State().Rehearsal; (got != nil) != test.isKept {
				t.Errorf("the rehearsal is %+v, want it kept: %t", got, test.isKept)
			}
		})
	}
	t.Run("this release has recorded it", func(t *testing.T) {
		rehearsal := &state.Rehearsal{Digest: "next", Inconclusive: []state.InconclusivePod{{Pod: "kube-system/web"}}}
		if got := saveAndRead(t, state.State{Rehearsal: rehearsal}); got.Rehearsal == nil || got.Delays != nil {
			t.Errorf("the state is %+v, want the rehearsal and no delays", got)
		}
	})
}

func TestRead_AssumesABarrierForAChangeOfTheLastRelease(t *testing.T) {
	if change := openWithFields(t, `"inFlight": {"to": {"digest": "next"}}`).State().InProgress; !change.HasBarrier {
		t.Errorf("the change is %+v, want a barrier", change)
	}
	t.Run("this release has begun the change", func(t *testing.T) {
		change := &state.Transaction{Kind: state.KindUpdate, To: state.Origin{Digest: "next"}}
		if got := saveAndRead(t, state.State{InProgress: change}).InProgress; got.HasBarrier {
			t.Errorf("the change is %+v, want no barrier", got)
		}
	})
}
