package nodecmd

import (
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/sync/rollout/safeguard"
	"github.com/perch-gitops/perch/sync/state"
)

// waiverWidth is the width of an item in the list of waivers, without its indentation.
const waiverWidth = 78

// formatWaivers lists the checks that --alone waives for a restart, or else for the other kinds of change.
func formatWaivers(isRestart bool) string {
	isListedKind := func(kind state.ChangeKind) bool { return (kind == state.KindRestart) == isRestart }
	var items []string
	for _, check := range safeguard.List() {
		if check.IsWaivedAlone && slices.ContainsFunc(check.Kinds, isListedKind) {
			items = append(items, "  - "+strings.Join(terminal.Wrap(check.Summary, waiverWidth), "\n    "))
		}
	}
	return strings.Join(items, "\n")
}
