package guard

import (
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// disablesRule reports whether an override names only a condition, and therefore allows every change.
func disablesRule(override nodeselect.Override) bool {
	isCondition := func(r *Rule) bool { return r.Scope == ScopeCondition }
	return !strings.Contains(override.Of, contentSeparator) && slices.ContainsFunc(FindRules(override), isCondition)
}

// ResolveOverrides returns the overrides that apply to the commit with the given content ID. These are the given
// overrides, plus the bare condition of each override that is limited to this content. The result can be stored with a
// change and passed to RemoveOverridden later, when the commit is no longer available.
func ResolveOverrides(overrides []nodeselect.Override, contentID string) []nodeselect.Override {
	if contentID == "" {
		return overrides
	}
	resolved := slices.Clone(overrides)
	for _, override := range overrides {
		condition, isLimited := strings.CutSuffix(override.Of, contentSeparator+contentID)
		bare := nodeselect.Override{Guard: override.Guard, Of: condition}
		if isLimited && disablesRule(bare) && !slices.Contains(resolved, bare) {
			resolved = append(resolved, bare)
		}
	}
	return resolved
}

// OverrideWarnings returns a warning for each override in a fleet file that would also allow later changes on a node
// with the given Pods.
func OverrideWarnings(overrides []nodeselect.Override, set render.Manifests) []lifecycle.Advice {
	var warnings []lifecycle.Advice
	for _, override := range overrides {
		name := fmt.Sprintf("the override {guard: %s, of: %q} in the fleet file %s", override.Guard, override.Of, nodeselect.File)
		switch {
		case disablesRule(override):
			warnings = append(warnings, lifecycle.Advice{
				Problem: name + " disables the rule " + NameRules(override) + " for every change",
				Fix:     "remove it, and the next refusal will print an override that allows only one change",
			})
		case allowsRemoval(override, set):
			warnings = append(warnings, lifecycle.Advice{
				Problem: name + " also allows a later commit to remove these Pods from the nodes that still run them",
				Fix:     "remove it once the intended change has been applied",
			})
		}
	}
	return warnings
}

// NameRules returns the names of the rules whose override a text may be, as in "A or B". It returns an empty string if the
// text has the form of no rule.
func NameRules(override nodeselect.Override) string {
	return strings.Join(lists.Map(FindRules(override), func(r *Rule) string { return r.Name }), " or ")
}

// allowsRemoval reports whether an override would allow a change that removes the control plane or one of its
// components from a set.
func allowsRemoval(override nodeselect.Override, set render.Manifests) bool {
	if !slices.ContainsFunc(FindRules(override), func(r *Rule) bool { return r.ProtectsPod }) {
		return false
	}
	outcomes := []render.Manifests{nil}
	for _, component := range []string{apiServer, etcd, controllerManager, scheduler} {
		outcomes = append(outcomes, withoutComponent(set, component))
	}
	for _, after := range outcomes {
		change := Change{Before: set, After: after}
		objections := slices.Concat(checkControlPlaneRemoval(change), checkEtcdInUse(change))
		if slices.ContainsFunc(objections, func(o Objection) bool { return o.isOverriddenBy(override) }) {
			return true
		}
	}
	return false
}

func withoutComponent(set render.Manifests, component string) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool {
		return len(findInstances(render.Manifests{m}, component)) > 0
	})
}
