package guard

import (
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
)

// This file relates the name in an override to the rules.

// ListNames returns the names that an override may have: those of the rules that have an override, and the aliases.
func ListNames() (names []string) {
	for _, r := range allRules {
		if r.Scope != ScopeNone {
			names = append(names, r.Name)
		}
		if r.Alias != "" {
			names = append(names, string(r.Alias))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// CheckName returns an error with advice if no override has the name.
func CheckName(name nodeselect.Guard) error {
	names := ListNames()
	if slices.Contains(names, string(name)) {
		return nil
	}
	if findRule(name) != nil {
		return fmt.Errorf("the rule %s has no override", name)
	}
	if similar := strictyaml.FindSimilar(string(name), names); similar != "" {
		return fmt.Errorf("unknown guard %.60q; did you mean %q?", name, similar) //nolint:staticcheck // It is a question.
	}
	return fmt.Errorf("unknown guard %.60q; copy the override that the refusal prints, "+
		"or upgrade perch if a later release has printed it", name)
}

// findRule returns the rule with a name, or nil.
func findRule(name nodeselect.Guard) *Rule {
	if i := slices.IndexFunc(allRules, func(r *Rule) bool { return r.Name == string(name) }); i >= 0 {
		return allRules[i]
	}
	return nil
}

func isAlias(name nodeselect.Guard) bool {
	return name != "" && slices.ContainsFunc(allRules, func(r *Rule) bool { return r.Alias == name })
}

// acceptsName reports whether an override with the name can lift the rule.
func (r *Rule) acceptsName(name nodeselect.Guard) bool {
	isOwnName := string(name) == r.Name && r.Scope != ScopeNone
	return name != "" && (isOwnName || name == r.Alias || string(name) == r.Twin)
}

// FindRules returns the rules whose override a text from a fleet file may be. Several rules can share a name and a form. If the
// text fits several forms, the one with the most fixed text wins.
func FindRules(override nodeselect.Override) (found []*Rule) {
	subject, _, isLimited := strings.Cut(override.Of, contentSeparator)
	mostFixedBytes := 0
	for _, r := range allRules {
		hasName := r.Name == string(override.Guard) || (r.Alias != "" && r.Alias == override.Guard)
		hasScope := r.Scope == ScopeCondition || (r.Scope == ScopeCommit && isLimited) || (r.Scope == ScopeChange && !isLimited)
		if !hasName || !hasScope || !r.pattern.MatchString(subject) {
			continue
		}
		fixedBytes := len(placeholderPattern.ReplaceAllString(r.Subject, ""))
		if r.Scope == ScopeCommit { // These forms overlap only if one override lifts both rules.
			fixedBytes = len(subject)
		}
		switch {
		case fixedBytes > mostFixedBytes:
			found = []*Rule{r}
			mostFixedBytes = fixedBytes
		case fixedBytes == mostFixedBytes:
			found = append(found, r)
		}
	}
	return found
}

// NameRules returns the names of the rules whose override a text may be, as in "A or B". It returns an empty string if the
// text has the form of no rule.
func NameRules(override nodeselect.Override) string {
	return strings.Join(lists.Map(FindRules(override), func(r *Rule) string { return r.Name }), " or ")
}

// HasOverride reports whether one of the overrides has the effect of the wanted one, under any of the names of its rule.
func HasOverride(overrides []nodeselect.Override, wanted nodeselect.Override) bool {
	return slices.ContainsFunc(overrides, func(o nodeselect.Override) bool { return hasEffectOf(o, wanted) })
}

func hasEffectOf(override, wanted nodeselect.Override) bool {
	if override.Of != wanted.Of || wanted.Of == "" {
		return false
	}
	if rule := findRule(wanted.Guard); rule != nil {
		return rule.acceptsName(override.Guard)
	}
	return override.Guard == wanted.Guard
}
