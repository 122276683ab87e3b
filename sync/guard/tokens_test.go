package guard

import (
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

func TestTokenOverrides_OutlastAnUpgrade(t *testing.T) {
	for flag, rule := range map[string]*Rule{issuerFlag: TokenIssuer, audiencesFlag: TokenAudience, keyFileFlag: TokenKey} {
		t.Run(rule.Name, func(t *testing.T) {
			server := func(tag string, values ...string) render.Manifests {
				flags := ""
				for _, value := range values {
					flags += " --" + flag + "=" + value
				}
				return render.Manifests{podWithFlags(t, "api", apiServer, tag, flags)}
			}
			both := server("v1.37.2", "/a", "/b")
			one := server("v1.37.2", "/a")
			drop := Check(Change{Before: both, After: one})
			dropAndUpgrade := Check(Change{Before: both, After: server("v1.37.3", "/a")})
			printed := drop[0].Override()

			if !isLifted(drop, printed) || !isLifted(dropAndUpgrade, printed) {
				t.Errorf("%s ends with a patch release", printed)
			}
			if isLifted(Check(Change{Before: both, After: server("v1.37.2", "/b")}), printed) {
				t.Errorf("%s allows to drop another value", printed)
			}
			versioned := nodeselect.Override{Guard: nodeselect.VersionSkew, Of: "kube-system/api 1.37.2 without --" + flag + "=/b"}
			if !isLifted(drop, versioned) || isLifted(dropAndUpgrade, versioned) {
				t.Errorf("%s does not allow exactly its own version", versioned)
			}
			shortened := nodeselect.Override{Guard: nodeselect.VersionSkew, Of: printed.Of}
			if isLifted(drop, shortened) {
				t.Errorf("%s has gained an effect", shortened)
			}
			warnings := OverrideWarnings([]nodeselect.Override{shortened, versioned}, one)
			if len(warnings) != 1 || warnings[0].Fix != "write "+versioned.String() {
				t.Errorf("warnings = %q, want one that corrects %s", warnings, shortened)
			}

			if !IsRevived(printed, one, both) || len(OverrideWarnings([]nodeselect.Override{printed}, both)) != 1 {
				t.Errorf("the value of %s comes back unnoticed", printed)
			}
			if IsRevived(shortened, one, both) {
				t.Errorf("%s is reported, although it lifts nothing", shortened)
			}
			if IsRevived(printed, both, both) || IsRevived(printed, nil, both) || IsRevived(versioned, one, both) {
				t.Error("a harmless change is reported")
			}
			if warnings := OverrideWarnings([]nodeselect.Override{printed}, one); len(warnings) > 0 {
				t.Errorf("warnings after the removal: %q", warnings)
			}
		})
	}
}
