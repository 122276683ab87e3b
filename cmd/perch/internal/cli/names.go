package cli

import "github.com/perch-gitops/perch/sync/lifecycle"

// displayNames maps released identifiers to the names that text output shows instead. The fleet page has the same
// table in model.js.
var displayNames = map[string]string{
	string(lifecycle.PhaseRollingBack): "RollingBack",
	string(lifecycle.Healed):           "Repaired",
	lifecycle.CheckSlot:                "slot",
}

// DisplayName returns the name under which text output shows a phase, an outcome or a wait reason. JSON and YAML
// output keep the released identifier, because scripts depend on it.
func DisplayName[T ~string](identifier T) string {
	if name, ok := displayNames[string(identifier)]; ok {
		return name
	}
	return string(identifier)
}
