package podcheck

import (
	"testing"

	"k8s.io/apimachinery/pkg/util/version"
)

func TestIsAlphaFeature_DependsOnTheVersion(t *testing.T) {
	for _, c := range []struct {
		gate, minor          string
		wantAlpha, wantKnown bool
	}{
		{"MutatingAdmissionPolicy", "1.33", true, true},
		{"MutatingAdmissionPolicy", "1.34", false, true},
		{"ControllerManagerReleaseLeaderElectionLockOnExit", "1.35", false, false},
		{"ControllerManagerReleaseLeaderElectionLockOnExit", "1.36", true, true},
		{"ControllerManagerReleaseLeaderElectionLockOnExit", "1.99", false, false},
		{"AllAlpha", "1.36", true, true},
		{"NoSuchGate", "1.36", false, false},
	} {
		if isAlpha, isKnown := IsAlphaFeature(c.gate, version.MustParse(c.minor)); isAlpha != c.wantAlpha || isKnown != c.wantKnown {
			t.Errorf("%s in %s: got alpha %t and known %t, want %t and %t", c.gate, c.minor, isAlpha, isKnown, c.wantAlpha, c.wantKnown)
		}
	}
}
