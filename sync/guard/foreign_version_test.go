package guard

import "testing"

// A node's warning would keep the fleet's verdict at "needs attention" for as long as it runs such an image.
func TestVersionWarnings_OmitsATagOfAnotherProject(t *testing.T) {
	set := node(t, "kube-scheduler=s:v0.32.7 cloud-controller-manager=c:v34.0.0")
	if warnings := VersionWarnings(set); len(warnings) > 0 {
		t.Errorf("got %v, want no warning for a node", warnings)
	}
	if warnings := ForeignVersionWarnings(set); len(warnings) != len(set) {
		t.Errorf("got %q, want one warning for each Pod", warnings)
	}
}
