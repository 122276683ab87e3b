package temppod

import (
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
)

// newVersionCommand returns the command with which a component tests its arguments.
//
// The flag comes first, because a last flag that lacks its value would consume it. The components parse all flags and feature
// gates before they print their version (k8s.io/component-base/version/verflag; go.etcd.io/etcd/server/v3/etcdmain/config.go).
func newVersionCommand(invocation controlplane.Invocation) []string {
	return slices.Concat(invocation.Program, []string{"--version"}, invocation.Arguments)
}

// NewArgumentTest returns the command with which a component tests its arguments without a kubelet. It expands their
// variables, and omits and returns the arguments for which only a kubelet can do so.
func NewArgumentTest(component controlplane.Component) (command, omitted []string, err error) {
	if _, isDirect := component.Invocation(); isDirect {
		component.IncompleteReason = "" // The word that causes it is omitted.
	}
	invocation, err := findInvocation(component)
	if err != nil {
		return nil, nil, err
	}
	isUnresolved := func(word string) bool { return !controlplane.IsResolved(word) }
	arguments := lists.Map(invocation.Arguments, component.Expand)
	arguments = controlplane.RemoveFlags(arguments, func(flag controlplane.Flag) bool {
		isOmitted := isUnresolved(flag.Name) || isUnresolved(flag.Value)
		if isOmitted {
			omitted = append(omitted, "--"+flag.Name)
		}
		return isOmitted
	})
	for _, word := range arguments {
		if isUnresolved(word) {
			omitted = append(omitted, word)
		}
	}
	program := lists.Map(invocation.Program, component.Expand)
	return newVersionCommand(controlplane.Invocation{Program: program, Arguments: slices.DeleteFunc(arguments, isUnresolved)}), omitted, nil
}

// ExtractArgumentError returns the reason for which a component has failed the test of its arguments, given its output.
func ExtractArgumentError(output string) string { return extractError(StepArguments, output) }
