package fleetpage

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/dashboard/fleetview"
)

// The page would show an unknown state as one that waits.
func TestThePageHasEveryStateOfANode(t *testing.T) {
	s := started(t, quick)
	for _, state := range []string{fleetview.StateDone, fleetview.StateHoldsSlot, fleetview.StateWaits, fleetview.StateBehind, fleetview.StateBlocked, fleetview.StateRefused, fleetview.StateDegraded} {
		for file, has := range map[string]string{"model.js": "{ kind: '" + state + "', mark: ", "lanes.js": "'" + state + "'", "page.css": `[data-kind="` + state + `"]`} {
			if _, text := s.asks(t, "GET", "/"+file, "", nil); !strings.Contains(text, has) {
				t.Errorf("state %s: %s has no %s", state, file, has)
			}
		}
	}
}
