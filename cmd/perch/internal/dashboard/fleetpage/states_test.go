package fleetpage

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/dashboard/fleetview"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// The page would show an unknown state as one that waits.
func TestThePageHasEveryStateOfANode(t *testing.T) {
	s := started(t, quick)
	for _, state := range []string{fleetview.StateDone, fleetview.StateHoldsSlot, fleetview.StateWaiting, fleetview.StateBehind, fleetview.StateBlocked, fleetview.StateRefused, fleetview.StateDegraded} {
		for file, has := range map[string]string{"model.js": "{ kind: '" + state + "', mark: ", "lanes.js": "'" + state + "'", "page.css": `[data-kind="` + state + `"]`} {
			if _, text := s.asks(t, "GET", "/"+file, "", nil); !strings.Contains(text, has) {
				t.Errorf("state %s: %s has no %s", state, file, has)
			}
		}
	}
}

func TestPage_UsesTheDisplayNamesOfTheCLI(t *testing.T) {
	_, model := started(t, quick).asks(t, "GET", "/model.js", "", nil)
	for _, identifier := range []string{string(lifecycle.PhaseRollingBack), string(lifecycle.Healed), lifecycle.CheckSlot} {
		if entry := "['" + identifier + "', '" + cli.DisplayName(identifier) + "']"; !strings.Contains(model, entry) {
			t.Errorf("model.js has no %s", entry)
		}
	}
}
