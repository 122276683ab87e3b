package guard

import (
	"slices"

	"github.com/perch-gitops/perch/render"
)

// CheckUpgradeRepair returns the objections to repaired, which is the manifest base with a version that another tool has
// installed. last is the manifest with which the component last ran. The version itself is not judged, because the node
// gets it either way.
func CheckUpgradeRepair(base, last, repaired render.Manifest) []Objection {
	after := render.Manifests{repaired}
	objections := slices.DeleteFunc(Check(Change{Before: render.Manifests{base}, After: after}), func(o Objection) bool { return !o.Rule.PreventsStart })
	return slices.Concat(objections,
		checkEtcdLocation(Change{Before: render.Manifests{last}, After: after}),
		checkAPIServerFlags(Change{Before: render.Manifests{last}, After: after, IsDriftRepair: true}))
}
