package guard

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// checkCommands objects to each container whose command starts with a flag. Unlike args, a command replaces the image's
// entrypoint, so the runtime would search the image for a program with the name of that flag.
func checkCommands(m render.Manifest) []Objection {
	return slices.Concat(
		checkContainerCommands(m, "spec.initContainers", m.Pod.Spec.InitContainers),
		checkContainerCommands(m, "spec.containers", m.Pod.Spec.Containers),
	)
}

func checkContainerCommands(m render.Manifest, field string, containers []corev1.Container) (objections []Objection) {
	for i, container := range containers {
		executable := controlplane.Executable(container)
		if !strings.HasPrefix(executable, "-") {
			continue
		}
		flag, _, _ := strings.Cut(executable, "=") // The value may be a secret.
		reason := fmt.Sprintf("%s[%d].command in %s starts with the flag %s, so the container could not start; "+
			"put the program first (a patch that sets command replaces the whole list), or move the flags to args",
			field, i, m.File, flag)
		objections = append(objections, CommandWithoutProgram.Object(reason, m, container.Name))
	}
	return objections
}
