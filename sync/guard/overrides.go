package guard

import (
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// contentSeparator joins a condition and a content ID in an override. It is a released identifier. Do not change it.
//
// Some objections concern a condition of the node, such as a two-member etcd cluster. Their Of text is the same for
// every change, so an override that names only the condition disables the guard. A refusal therefore prints the
// condition together with the content ID of the commit: "2 members for content 3f2a9c1d0b7e". Earlier releases printed
// the bare condition, which remains valid.
const contentSeparator = " for content "

// isCondition reports whether an objection or an override names a condition of the node rather than a change.
func isCondition(guard nodeselect.Guard, of string) bool {
	if strings.Contains(of, contentSeparator) {
		return false
	}
	switch guard {
	case nodeselect.KubeletNotReady:
		return of == kubelet
	case nodeselect.LastControlPlanePod:
		return of == endpointSubject
	case nodeselect.VersionSkew:
		return strings.HasPrefix(of, kmsSubject) || strings.HasPrefix(of, listenSubject)
	case nodeselect.EtcdQuorum:
		// These texts are released identifiers. Do not change them.
		return of == "2 members" || of == "alarm NOSPACE" || isAddressSubject(of) || of == etcdServersSubject || strings.HasPrefix(of, "a new cluster of ")
	default:
		return false
	}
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
		if isLimited && isCondition(bare.Guard, bare.Of) && !slices.Contains(resolved, bare) {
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
		case isCondition(override.Guard, override.Of):
			warnings = append(warnings, lifecycle.Advice{
				Problem: name + " disables this check for every change",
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

// allowsRemoval reports whether an override would allow a change that removes the control plane or one of its
// components from a set.
func allowsRemoval(override nodeselect.Override, set render.Manifests) bool {
	if override.Guard != nodeselect.LastControlPlanePod {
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
