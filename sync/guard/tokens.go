package guard

import (
	"slices"
	"strings"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// The overrides of the rules about tokens name no version, so no upgrade ends them. This file finds those that have become
// dangerous, because the value that they name is in use.

// findTokenObjections returns the objections to dropping every issuer, audience and key file of the API servers in a set.
func findTokenObjections(set render.Manifests) (objections []Objection) {
	for _, server := range findInstances(set, apiServer) {
		change := flagChange{next: server}
		objections = slices.Concat(objections,
			change.newObjections(TokenIssuer, server.settings.Values(issuerFlag), ""),
			change.newObjections(TokenAudience, effectiveAudiences(server), ""),
			change.newObjections(TokenKey, server.settings.Values(keyFileFlag), ""))
	}
	return objections
}

// allowsTokenLoss reports whether an override would let an API server of a set drop a value, now or after any upgrade.
func allowsTokenLoss(override nodeselect.Override, set render.Manifests) bool {
	rule := findRule(override.Guard)
	if rule == nil || !rule.OutlastsUpgrades {
		return false
	}
	return slices.ContainsFunc(findTokenObjections(set), func(o Objection) bool { return hasEffectOf(override, o.Override()) })
}

// IsRevived reports whether a change brings back the value whose removal an override allows. The next removal would then pass,
// although the override was written for other tokens.
func IsRevived(override nodeselect.Override, before, after render.Manifests) bool {
	return allowsTokenLoss(override, after) && len(findInstances(before, apiServer)) > 0 && !allowsTokenLoss(override, before)
}

// listVersionedOverrides returns the forms that an override of a rule about tokens has under its alias, for the API servers of a set.
func listVersionedOverrides(override nodeselect.Override, rule *Rule, set render.Manifests) (versioned []nodeselect.Override) {
	for _, server := range findInstances(set, apiServer) {
		if flag, isNamed := strings.CutPrefix(override.Of, server.name+" without "); isNamed {
			versioned = append(versioned, nodeselect.Override{Guard: rule.Alias, Of: server.nameAndRelease() + " without " + flag})
		}
	}
	return versioned
}

// findMissingVersion returns the forms with a version of an override that has the alias of a rule about tokens, but the text
// that belongs to the rule's own name.
func findMissingVersion(override nodeselect.Override, set render.Manifests) []nodeselect.Override {
	for _, rule := range FindRules(override) {
		if rule.OutlastsUpgrades && override.Guard == rule.Alias {
			return listVersionedOverrides(override, rule, set)
		}
	}
	return nil
}
