package nodecmd

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestSyncResult_SaysHeldOnlyForAHold(t *testing.T) {
	for check, want := range map[string]string{
		lifecycle.CheckHold:    "Held: ",
		lifecycle.CheckPodHold: "Held: ",
		lifecycle.CheckBarrier: "Waiting: ",
		lifecycle.CheckSkew:    "Waiting: ",
		lifecycle.CheckSlot:    "Waiting: ",
	} {
		t.Run(check, func(t *testing.T) {
			now := status.Node{LastSync: &state.LastSync{Outcome: lifecycle.Held}, Wait: &state.Wait{Check: check}}
			result := SyncResult(assembly.NewSyncResult(now))
			var text strings.Builder
			if err := result.printText(&text); err != nil || !strings.HasPrefix(text.String(), want) {
				t.Errorf("got %q and error %v, want the prefix %q", text.String(), err, want)
			}
			if result.Outcome != lifecycle.Held {
				t.Errorf("got outcome %s, want Held", result.Outcome)
			}
		})
	}
}
