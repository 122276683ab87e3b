package review

import (
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
)

// warnAboutRepeatedFlags warns about a change that gives a flag another copy with a different value. Only the last copy of most
// flags counts (Set of the values in github.com/spf13/pflag), but some add up, so this is no error.
func warnAboutRepeatedFlags(c *comparison) {
	for _, t := range c.transitions {
		if len(t.before) == 0 { // A new node repeats what the others already run.
			continue
		}
		for _, m := range t.after {
			for _, component := range controlplane.Detect(m.Pod) {
				earlier := findComponent(t.before.Of(m.File), component.Name)
				for _, flag := range component.Flags() {
					if overridden, found := findOverriddenCopy(flag, earlier.Values(flag), component.Values(flag)); found {
						c.warnings.addFor(t.Target, Finding{Pod: m.String(), Field: "--" + flag, Message: describeOverriddenCopy(component, flag, overridden)})
					}
				}
			}
		}
	}
}

func describeOverriddenCopy(component controlplane.Component, flag, overridden string) string {
	return fmt.Sprintf("%s gets --%s=%s, and then --%s=%s; the last copy wins, unless the values of this flag add up; "+
		"to change a flag, edit its existing copy", component.Name, flag, overridden, flag, component.Get(flag))
}

// findComponent returns a component of a manifest, which may be nil. A missing component has no flags.
func findComponent(m *render.Manifest, name string) controlplane.Component {
	if m == nil {
		return controlplane.Component{}
	}
	found, _ := controlplane.Find(m.Pod, name)
	return found
}

// findOverriddenCopy returns a value that the last copy of a flag overrides, unless the change only edits that last copy or
// removes others.
func findOverriddenCopy(flag string, before, after []string) (value string, found bool) {
	if len(after) < 2 || guard.IsRepeatable(flag) {
		return "", false
	}
	last := after[len(after)-1]
	// The graceful component overrides whichever state a member has had.
	if flag == controlplane.ClusterStateFlag && last == "existing" && !slices.Contains(before, last) {
		return "", false
	}
	for _, value := range after[:len(after)-1] {
		wasOverridden := len(before) > 1 && slices.Contains(before[:len(before)-1], value)
		if value != last && !wasOverridden && !haveSeparateGates(flag, value, last) {
			return value, true
		}
	}
	return "", false
}

// haveSeparateGates reports whether two values of --feature-gates can both apply, because the programs merge them by name.
func haveSeparateGates(flag, first, second string) bool {
	return flag == "feature-gates" && !controlplane.HasConflictingPair(first, second)
}
