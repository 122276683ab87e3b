package agent

import (
	"testing"
	"time"
)

// An operator may edit a manifest, push the same, and ask for a sync. A heal before that sync would restart the Pod twice.
func TestARequestComesBeforeAHeal(t *testing.T) {
	a := following(t, t.TempDir())
	for range 50 { // select chooses at random
		asked, changed := make(chan struct{}, 1), make(chan struct{}, 1)
		asked <- struct{}{}
		changed <- struct{}{}
		events := &eventQueue{syncRequests: asked, dirChanges: changed}
		events.schedulePoll(time.Now().Add(time.Hour))
		if trigger, _ := a.nextTrigger(t.Context(), events); trigger != TriggerPoll || len(asked) != 0 || len(changed) != 1 {
			t.Fatalf("%d requests and %d changes of the folder are left", len(asked), len(changed))
		}
	}
}
