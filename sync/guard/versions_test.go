package guard

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
)

func TestCheck_RefusesASecondDowngrade(t *testing.T) {
	for highest, isRefused := range map[string]bool{"1.36": false, "1.37": true} {
		objections := Check(Change{
			Before:         render.Manifests{podWithFlags(t, "api", apiServer, "v1.36.5", "")},
			After:          render.Manifests{podWithFlags(t, "api", apiServer, "v1.35.5", "")},
			HighestVersion: highest,
		})
		if strings.Contains(fmt.Sprint(objections), "kube-apiserver 1.35 after "+highest) != isRefused {
			t.Errorf("Check() after %s = %v, want a refusal: %t", highest, objections, isRefused)
		}
	}
}
