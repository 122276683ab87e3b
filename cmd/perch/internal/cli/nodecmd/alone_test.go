package nodecmd

import (
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/sync/rollout/safeguard"
	"github.com/perch-gitops/perch/sync/state"
)

func TestAloneHelp_ListsExactlyTheWaivedChecks(t *testing.T) {
	revisionKinds := slices.DeleteFunc(slices.Clone(state.ChangeKinds), func(kind state.ChangeKind) bool {
		return kind == state.KindRestart
	})
	for name, test := range map[string]struct {
		help  string
		kinds []state.ChangeKind
	}{
		"sync":    {NewSyncCommand(&cli.Options{}).Long, revisionKinds},
		"restart": {NewRestartCommand(&cli.Options{}).Long, []state.ChangeKind{state.KindRestart}},
	} {
		help := strings.Join(strings.Fields(test.help), " ")
		for _, check := range safeguard.List() {
			isWaived := slices.ContainsFunc(test.kinds, func(kind state.ChangeKind) bool {
				return check.AppliesTo(safeguard.Change{Kind: kind, Source: state.SourceGit}) &&
					!check.AppliesTo(safeguard.Change{Kind: kind, Source: state.SourceGit, IsAlone: true})
			})
			if isListed := strings.Contains(help, "- "+check.Summary); isListed != isWaived {
				t.Errorf("the help of %s lists the check %s: %t, but --alone waives it: %t", name, check.Name, isListed, isWaived)
			}
		}
	}
}
