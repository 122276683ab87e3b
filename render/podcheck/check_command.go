package podcheck

import (
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// CheckCommandAnnotation holds a command that tests a Pod's configuration before the Pod is replaced. See package
// sync/rehearsal.
const CheckCommandAnnotation = "perch/check-command"

func validateCheckCommand(annotations map[string]string) (problems strictyaml.Problems) {
	if text, isSet := annotations[CheckCommandAnnotation]; isSet {
		if _, err := controlplane.SplitCommand(text); err != nil {
			problems.Add(annotationField(CheckCommandAnnotation), "%v", err)
		}
	}
	return problems
}
