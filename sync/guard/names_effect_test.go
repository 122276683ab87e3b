package guard

import (
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
)

func TestHasOverride_NeedsANameAndAText(t *testing.T) {
	for name, tt := range map[string]struct {
		override, wanted nodeselect.Override
		want             bool
	}{
		"both are the same":        {Rehearsal.OverrideFor("a"), Rehearsal.OverrideFor("a"), true},
		"the override has no name": {nodeselect.Override{Of: "a"}, nodeselect.Override{Guard: "PrivilegedPods", Of: "a"}, false},
		"neither has a text":       {nodeselect.Override{Guard: "Rehearsal"}, nodeselect.Override{Guard: "Rehearsal"}, false},
		"no rule has the name":     {nodeselect.Override{Guard: "Rehearsal", Of: "a"}, nodeselect.Override{Guard: "Other", Of: "a"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			if got := HasOverride([]nodeselect.Override{tt.override}, tt.wanted); got != tt.want {
				t.Errorf("HasOverride(%v, %v) = %t, want %t", tt.override, tt.wanted, got, tt.want)
			}
		})
	}
}

func TestHasOverride_MatchesAnAliasOnlyWithItself(t *testing.T) {
	for _, aliased := range allRules {
		if aliased.Alias == "" {
			continue
		}
		wanted := nodeselect.Override{Guard: aliased.Alias, Of: "a"}
		for _, rule := range allRules {
			override := nodeselect.Override{Guard: nodeselect.Guard(rule.Name), Of: "a"}
			if override != wanted && HasOverride([]nodeselect.Override{override}, wanted) {
				t.Errorf("an override of %s counts as one of the alias %s", rule.Name, aliased.Alias)
			}
		}
		if !HasOverride([]nodeselect.Override{wanted}, wanted) {
			t.Errorf("an override of the alias %s does not count as itself", aliased.Alias)
		}
	}
}
