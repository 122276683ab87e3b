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
		bare := nodeselect.Override{Guard: override.Guard, Of: condition, Reason: override.Reason}
		if isLimited && disablesRule(bare) && !HasOverride(resolved, bare) {
			resolved = append(resolved, bare)
		}
	}
	return resolved
}

// StoredOverrides returns overrides as the state directory holds them for a revision with the given Pods. They have their
// aliases, so that they keep their effect after a downgrade of perch, and JSON keeps its spelling. The result is nil if it is empty.
func StoredOverrides(overrides []nodeselect.Override, set render.Manifests) (stored []nodeselect.Override) {
	for _, override := range overrides {
		forms := []nodeselect.Override{override}
		switch rules := FindRules(override); {
		case len(rules) == 0, rules[0].Alias == "", isAlias(override.Guard):
		case rules[0].OutlastsUpgrades:
			forms = append(forms, listVersionedOverrides(override, rules[0], set)...)
		default:
			forms[0].Guard = rules[0].Alias
		}
		for _, form := range forms {
			form.Reason = form.FormatReason()
			stored = lists.AppendUnique(stored, form)
		}
	}
	return stored
}

// UnknownNameWarnings returns a warning for each override that a node ignores because of its name.
func UnknownNameWarnings(overrides []nodeselect.Override) (warnings []lifecycle.Advice) {
	for _, override := range overrides {
		if err := CheckName(override.Guard); err != nil {
			warnings = append(warnings, lifecycle.Advice{
				Problem: fmt.Sprintf("the override %s in the fleet file %s is ignored", override, nodeselect.File),
				Fix:     err.Error(),
			})
		}
	}
	return warnings
}

// OverrideWarnings returns a warning for each override in a fleet file that would also allow later changes on a node
// with the given Pods, or whose text does not belong to its rule.
func OverrideWarnings(overrides []nodeselect.Override, set render.Manifests) []lifecycle.Advice {
	var warnings []lifecycle.Advice
	for _, override := range overrides {
		name := fmt.Sprintf("the override %s in the fleet file %s", override, nodeselect.File)
		versioned := findMissingVersion(override, set)
		switch {
		case len(versioned) > 0:
			warnings = append(warnings, lifecycle.Advice{
				Problem: name + " has no effect, because under this name its text needs the version of the API server",
				Fix:     "write " + versioned[0].String(),
			})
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
		case allowsTokenLoss(override, set):
			warnings = append(warnings, lifecycle.Advice{
				Problem: name + " allows any later commit to drop a value that the API server uses",
				Fix:     "remove it, unless the next commit drops that value",
			})
		case CheckName(override.Guard) == nil && !isAlias(override.Guard) && len(FindRules(override)) == 0:
			warnings = append(warnings, lifecycle.Advice{
				Problem: name + " has no effect, because that rule prints no such text",
				Fix:     "copy both lines from the refusal",
			})
		}
	}
	return warnings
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
