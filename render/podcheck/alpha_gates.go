package podcheck

import (
	"k8s.io/apimachinery/pkg/util/version"
	utilfeature "k8s.io/apiserver/pkg/util/feature"
	"k8s.io/component-base/featuregate"
	controllermanagerfeatures "k8s.io/controller-manager/pkg/features"
)

// IsAlphaFeature reports whether a Kubernetes feature gate is alpha in a minor version. isKnown is false if the
// Kubernetes libraries in this build do not define the gate for that version, for example because it has been removed.
func IsAlphaFeature(name string, minor *version.Version) (isAlpha, isKnown bool) {
	featureGatesMu.RLock()
	defer featureGatesMu.RUnlock()
	// The controller manager registers further gates when it starts.
	gates := utilfeature.DefaultMutableFeatureGate.DeepCopy()
	if err := controllermanagerfeatures.SetupCurrentKubernetesSpecificFeatureGates(gates); err != nil {
		return false, false
	}
	// The specs of a gate are sorted by version.
	for _, spec := range gates.GetAllVersioned()[featuregate.Feature(name)] {
		if minor.AtLeast(spec.Version) {
			isAlpha = spec.PreRelease == featuregate.Alpha
			isKnown = true
		}
	}
	// An alpha gate may have graduated in a release that is newer than the libraries.
	if isAlpha && minor.GreaterThan(gates.EmulationVersion()) {
		return false, false
	}
	return isAlpha, isKnown
}
