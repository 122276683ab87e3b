package guard

import (
	"cmp"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// findFoldedFlags objects to each argument of a component that contains another flag. That flag is lost, and the argument's
// own value is corrupt.
func findFoldedFlags(set render.Manifests, _ FileReader) (objections []Objection) {
	for _, m := range set {
		for _, component := range controlplane.Detect(m.Pod) {
			for _, argument := range controlplane.ListArguments(component.Container) {
				if !argument.HasFoldedItem() && !argument.HasEmbeddedFlag() {
					continue
				}
				// The position of an argument may differ between nodes, so the subject omits it.
				flag := cmp.Or(argument.Flag(), "an argument")
				objection := FoldedFlag.Object(argument.Describe(controlplane.FoldedFlagProblem), m, flag)
				objections = append(objections, objection.attribute(m.String(), harm{component: component.Name, detail: flag}))
			}
		}
	}
	return objections
}
