package upgrade

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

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
		for _, gate := range listEnabledKeys(g.Values("feature-gates")) {
			switch isAlpha, isKnown := podcheck.IsAlphaFeature(gate, minor); {
			case isAlpha:
				unsupported = appendUnique(unsupported, fmt.Sprintf("%s enables the alpha feature gate %s%s", g.Name, gate, locateText(tree, g.instance, gate)))
			case !isKnown:
				warnings = append(warnings, fmt.Sprintf("%s enables the feature gate %s, which this perch does not know for %s; "+
					"if it is alpha, Kubernetes does not support it together with --%s", g.Name, gate, minor, emulationFlagName))
			}
		}
		for _, api := range listEnabledKeys(g.Values("runtime-config")) {
			if api == "api/all" || strings.Contains(api, "alpha") {
				unsupported = appendUnique(unsupported, fmt.Sprintf("%s enables alpha APIs with --runtime-config=%s", g.Name, api))
			}
		}
	}
	if len(unsupported) > 0 {
		return nil, refuse("%s, which Kubernetes does not support together with --%s; remove that setting or its kustomize component, "+
			"run the command again, and restore it once the upgrade is final; or %s", strings.Join(unsupported, " and "), emulationFlagName, noEmulationAdvice)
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

// listEnabledKeys returns the sorted keys that are true in the values of a flag of the form KEY=BOOL,KEY=BOOL. The last
// setting of a key counts, and a key without a value is true.
func listEnabledKeys(values []string) []string {
	enabled := map[string]bool{}
	for entry := range strings.SplitSeq(strings.Join(values, ","), ",") {
		key, value, _ := strings.Cut(strings.ReplaceAll(entry, " ", ""), "=")
		isTrue, _ := strconv.ParseBool(value)
		// A feature gate may be qualified with its component.
		enabled[strings.TrimPrefix(key, "kube:")] = isTrue || value == ""
	}
	maps.DeleteFunc(enabled, func(key string, isEnabled bool) bool { return key == "" || !isEnabled })
	return slices.Sorted(maps.Keys(enabled))
}
