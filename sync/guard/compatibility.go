package guard

import (
	"fmt"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/render"
)

// minCompatibilityFlag names the oldest version with which a component stays compatible. It defaults to the version before
// the effective one, and Kubernetes supports no rollback below it (k8s.io/component-base/compatibility, AddFlags).
const minCompatibilityFlag = "--min-compatibility-version"

// maxCompatibilityLag is the number of minor versions by which the minimum compatibility version may be older than the
// binary (k8s.io/apiserver/pkg/util/compatibility, kubeEffectiveVersionFloors).
const maxCompatibilityLag = 3

// checkMinCompatibility objects to a change that takes an API server across a minimum compatibility version.
func checkMinCompatibility(c Change) (objections []Objection) {
	if c.IsDriftRepair {
		return nil
	}
	for _, m := range c.findAPIServerChanges() {
		from := formatMinor(m.from.effectiveVersion(), 0)
		to := formatMinor(m.to.effectiveVersion(), 0)
		// Removing the flag does not rewrite the data that was stored under it.
		minimum := NewerMinor(c.HighestMinCompatibility, formatOptionalMinor(m.from.settings.MinCompatibilityVersion()))
		objections = append(objections, checkCompatibleDowngrade(from, to, minimum)...)

		if next := formatOptionalMinor(m.to.settings.MinCompatibilityVersion()); isOlderMinor(from, to) && isOlderMinor(from, next) {
			reason := fmt.Sprintf("neither the other API servers nor a rollback to %s could rely on reading the data that this API server stores; "+
				"raise the flag in a later commit, once all API servers run %s", from, to)
			objections = append(objections, MinCompatibilityUpgrade.Object(reason, from, to, next))
		}
	}
	return objections
}

// checkCompatibleDowngrade objects to a downgrade of the effective version below a minimum compatibility version.
func checkCompatibleDowngrade(from, to, minimum string) []Objection {
	if !isOlderMinor(to, from) || !isOlderMinor(to, minimum) {
		return nil
	}
	minimum = parseMinor(minimum).String() // Another node may have published any text after the version.
	reason := fmt.Sprintf("an API server of this cluster has run with the minimum compatibility version %s, so %s may be unable to read its data; "+
		"override this guard only after restoring an etcd snapshot from before the flag was set", minimum, to)
	return []Objection{MinCompatibilityDowngrade.Object(reason, to, minimum)}
}

// checkMinCompatibilityRange objects to a minimum compatibility version with which a component exits
// (k8s.io/component-base/compatibility, effectiveVersion.Validate).
func checkMinCompatibilityRange(m render.Manifest) (objections []Objection) {
	for _, p := range findInstances(render.Manifests{m}, apiServer, controllerManager, scheduler) {
		minimum := p.settings.MinCompatibilityVersion()
		if minimum == nil || p.version == nil {
			continue
		}
		oldest := version.MajorMinor(p.version.Major(), p.version.Minor()).SubtractMinor(maxCompatibilityLag)
		if minorDelta(minimum, p.effectiveVersion()) <= 0 && minorDelta(minimum, oldest) >= 0 {
			continue
		}
		reason := fmt.Sprintf("%s exits unless the minimum compatibility version is between %s and %s; change or remove the flag",
			p.component, formatMinor(oldest, 0), formatMinor(p.effectiveVersion(), 0))
		objections = append(objections, MinCompatibilityRange.Object(reason, p.String()+p.emulationSuffix(), minimum))
	}
	return objections
}
