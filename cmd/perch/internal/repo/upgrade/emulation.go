package upgrade

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render/podcheck"
)

const emulationFlagName = "emulated-version"

// noEmulationAdvice is the alternative to every refusal that concerns emulation.
const noEmulationAdvice = "pass --no-emulation to upgrade without a way back"

// checkEmulationSupport refuses to start emulation in a component that enables alpha features or APIs. Such a component
// starts, but logs that the combination is unsupported, so nothing promises that a revert is safe. See Validate in
// k8s.io/component-base/compatibility/registry.go, and ApplyTo in k8s.io/apiserver/pkg/server/options/api_enablement.go.
func checkEmulationSupport(tree editedTree, all goals) (warnings []string, err error) {
	var unsupported []string
	for _, g := range all {
		startsEmulation := g.to.emulated != 0 && g.from.effectiveMinor() == g.from.release.Minor && g.to.release.Minor > g.to.emulated
		if !startsEmulation {
			continue
		}
		if g.IncompleteReason != "" {
			return nil, refuse("cannot add --%s to %s, because %s; write its flags in the manifest, or %s",
				emulationFlagName, g.instance, g.IncompleteReason, noEmulationAdvice)
		}
		minor := version.MajorMinor(KubernetesMajor, g.to.emulated)
		for _, gate := range g.EnabledKeys("feature-gates") {
			switch isAlpha, isKnown := podcheck.IsAlphaFeature(gate, minor); {
			case isAlpha:
				unsupported = lists.AppendUnique(unsupported, fmt.Sprintf("%s enables the alpha feature gate %s%s", g.Name, gate, locateText(tree, g.instance, gate)))
			case !isKnown:
				warnings = append(warnings, fmt.Sprintf("%s enables the feature gate %s, which this perch does not know for %s; "+
					"if it is alpha, Kubernetes does not support it together with --%s", g.Name, gate, minor, emulationFlagName))
			}
		}
		for _, api := range g.EnabledKeys("runtime-config") {
			if api == "api/all" || strings.Contains(api, "alpha") {
				unsupported = lists.AppendUnique(unsupported, fmt.Sprintf("%s enables alpha APIs with --runtime-config=%s", g.Name, api))
			}
		}
	}
	if len(unsupported) > 0 {
		return nil, refuse("%s, which Kubernetes does not support together with --%s; remove that setting or its kustomize component, "+
			"commit, run the command again, and restore it once the upgrade is final; or %s", strings.Join(unsupported, " and "), emulationFlagName, noEmulationAdvice)
	}
	return warnings, nil
}

// locateText returns the most likely source of a setting in parentheses, or "" if no file contains it.
func locateText(tree editedTree, i instance, text string) string {
	matches := findMatches(tree, i, regexp.QuoteMeta(text))
	if len(matches) == 0 {
		return ""
	}
	return " (" + matches[0].locate(matches[0].start(0)) + ")"
}

// planFlags sets the flags that the goals change, and returns warnings about them.
func (all goals) planFlags() (warnings []string) {
	// The API servers of a cluster must serve the same APIs, and often share their manifest.
	var betaAPIs []string
	for _, g := range all {
		if g.emulatesWithNewBinary() {
			betaAPIs = append(betaAPIs, g.EnabledBetaAPIs()...)
		}
	}
	slices.Sort(betaAPIs)
	hazard := fmt.Sprintf("%s enables beta APIs (%s), and needs their newest versions even while it emulates",
		controlplane.APIServer, strings.Join(slices.Compact(betaAPIs), ", "))

	for i := range all {
		g := &all[i]
		if g.to.emulated != g.from.emulated {
			g.flags = append(g.flags, newEmulationFlag(g.to.emulated))
		}
		if !g.to.isEmulating() {
			for _, name := range g.EmulationOnlyFlags() {
				g.flags = append(g.flags, flag{name: name})
			}
		}
		isForwardCompatible := slices.Contains(g.EmulationOnlyFlags(), controlplane.ForwardCompatibleFlag)
		if len(betaAPIs) == 0 || !g.emulatesWithNewBinary() || isForwardCompatible {
			continue
		}
		if !controlplane.HasForwardCompatibleFlag(version.MajorMinor(KubernetesMajor, g.to.release.Minor)) {
			warnings = append(warnings, fmt.Sprintf("%s; %s cannot serve versions that are new in it, so if the API server does not become ready, %s",
				hazard, g.to.release.minorString(), noEmulationAdvice))
			continue
		}
		g.flags = append(g.flags, flag{name: controlplane.ForwardCompatibleFlag, value: "true"})
		warnings = append(warnings, fmt.Sprintf("%s, so it has --%s until the upgrade is final; a revert removes the API versions that are new in %s",
			hazard, controlplane.ForwardCompatibleFlag, g.to.release.minorString()))
	}
	return warnings
}

// emulatesWithNewBinary reports whether the goal moves an API server to a minor release in which it emulates an older one.
func (g goal) emulatesWithNewBinary() bool {
	return g.Name == controlplane.APIServer && g.to.isEmulating() && g.to.release.Minor > g.from.release.Minor
}
