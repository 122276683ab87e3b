package podcheck

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// OverriddenFlag is a flag whose earlier value probably has no effect, because the command line sets it again.
type OverriddenFlag struct {
	Name    string
	Earlier FlagOccurrence
	Last    FlagOccurrence
}

// FlagOccurrence is one place in which a command line sets a flag.
type FlagOccurrence struct {
	// Field is the path of the list item that names the flag, and Word is that item.
	Field string
	Word  string
	Value string
}

// maxOccurrences limits how often a flag may be repeated and still be examined, because
// each occurrence is searched for in the source files.
const maxOccurrences = 10

// FindOverriddenFlags returns the flags of a Pod's control plane components that are repeated with another value, unless
// the values appear to add up. It ignores the flags that a script or a variable sets.
func FindOverriddenFlags(pod *corev1.Pod) (overridden []OverriddenFlag) {
	for _, component := range controlplane.Detect(pod) {
		index := slices.IndexFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == component.Container.Name })
		for _, name := range component.Flags() {
			count := len(component.Values(name))
			if count < 2 || count > maxOccurrences || index < 0 {
				continue
			}
			occurrences := findOccurrences(component.Container, fmt.Sprintf("spec.containers[%d]", index), name)
			if len(occurrences) != count {
				continue
			}
			for i, value := range component.Values(name) {
				occurrences[i].Value = value
			}
			for _, earlier := range occurrences {
				if last := occurrences[count-1]; isOverride(component.Name, name, earlier.Value, last.Value) {
					overridden = append(overridden, OverriddenFlag{name, earlier, last})
				}
			}
		}
	}
	return overridden
}

// findOccurrences returns the list items that set a flag, without their values. field is the path of the container.
func findOccurrences(container corev1.Container, field, name string) (occurrences []FlagOccurrence) {
	words := slices.Concat(container.Command, container.Args)
	for _, flag := range controlplane.ParseFlags(words) {
		if flag.Name == name {
			occurrences = append(occurrences, FlagOccurrence{Field: formatWordField(container, field, flag.Start), Word: words[flag.Start]})
		}
	}
	return occurrences
}

// formatWordField returns the path of a word of the command line, which consists of the command and the arguments.
func formatWordField(container corev1.Container, field string, index int) string {
	if index < len(container.Command) {
		return fmt.Sprintf("%s.command[%d]", field, index)
	}
	return fmt.Sprintf("%s.args[%d]", field, index-len(container.Command))
}

var (
	// switchesPattern matches a list of KEY=BOOL pairs, such as feature gates.
	switchesPattern = regexp.MustCompile(`=\s*(true|false)\s*(,|$)`)
	// pluralPattern matches the names that Kubernetes gives to nearly all flags that collect their values.
	pluralPattern = regexp.MustCompile(`[^s]s$`)
)

// isOverride reports whether a later value of a flag appears to discard an earlier one, or a part of it. Only the program
// knows which of its flags may be repeated, so this judges by the form of the name and the values.
func isOverride(program, flag, earlier, later string) bool {
	switch {
	case earlier == later:
		return false
	case switchesPattern.MatchString(earlier) || switchesPattern.MatchString(later):
		return controlplane.HasConflictingPair(earlier, later)
	case program == controlplane.Etcd:
		// Each other flag of etcd replaces its value, even a list of URLs (go.etcd.io/etcd/pkg/flags).
		return true
	}
	_, numberErr := strconv.ParseFloat(later, 64)
	isScalar := numberErr == nil || later == "true" || later == "false"
	return isScalar || !pluralPattern.MatchString(flag)
}
