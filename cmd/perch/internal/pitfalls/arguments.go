package pitfalls

import (
	"regexp"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
)

var (
	// Other programs may take a document as a value, so this pattern applies only to control-plane components.
	lineEndPattern = regexp.MustCompile(`^-.*(\s\\|[\r\n])$`)
	// YAML removes only the quotes around a whole item. A value with further quotes, such as a CSV record, needs them.
	quotedValuePattern = regexp.MustCompile(`^-[\w.-]+=("[^"]*"|'[^']*'|“.*”|‘.*’)$`)
)

// checkArguments warns about the syntax of YAML or of a shell that has become part of an argument.
func checkArguments(s subject) (messages []string) {
	for _, container := range slices.Concat(s.Pod.Spec.InitContainers, s.Pod.Spec.Containers) {
		isComponent := controlplane.RunsComponent(s.Pod, container)
		for _, argument := range controlplane.ListArguments(container) {
			if problem := describeSlip(argument, isComponent); problem != "" {
				messages = append(messages, argument.Describe(problem))
			}
		}
	}
	return messages
}

// describeSlip returns the problem of an argument and its fix, or an empty string.
func describeSlip(argument controlplane.Argument, isComponent bool) string {
	switch {
	case !isComponent && argument.HasFoldedItem(): // For a component, guard.FoldedFlag reports this.
		return controlplane.FoldedFlagProblem
	case quotedValuePattern.MatchString(argument.Text):
		return "has quotes around its value, which the program receives too; remove them, or quote the whole list item"
	case isComponent && lineEndPattern.MatchString(argument.Text):
		return "ends with a line break or a backslash, which the program receives too; remove it"
	}
	return ""
}
