//go:build packages

package contents

import (
	"os/exec"
	"strings"
	"testing"
)

// What Git says, and the version of the packages, oldest first.
var versions = []struct{ described, count, version string }{
	{"devel", "0", "0.0.0~dev.0"},
	{"1234567", "9", "0.0.0~dev.9.g1234567"},
	{"abcdef1", "10", "0.0.0~dev.10.gabcdef1"},
	{"abcdef1-dirty", "10", "0.0.0~dev.10.gabcdef1.dirty"},
	{"0123456", "230", "0.0.0~dev.230.g0123456"},
	{"v0.1.0-rc.1", "231", "0.1.0~rc.1"},
	{"v0.1.0-rc.1-9-gabcdef1", "240", "0.1.0~rc.1+9.gabcdef1"},
	{"v0.1.0-rc.2", "241", "0.1.0~rc.2"},
	{"v0.1.0", "242", "0.1.0"},
	{"v0.1.0-dirty", "242", "0.1.0+0.dirty"},
	{"v0.1.0-9-gabcdef1", "251", "0.1.0+9.gabcdef1"},
	{"v0.1.0-9-gabcdef1-dirty", "251", "0.1.0+9.gabcdef1.dirty"},
	{"v0.1.0-10-g1234567", "252", "0.1.0+10.g1234567"},
	{"v0.1.1", "253", "0.1.1"},
	{"v0.10.0", "254", "0.10.0"},
	{"v1.0.0-alpha", "255", "1.0.0~alpha"},
	{"v1.0.0", "256", "1.0.0"},
}

func TestVersionsSortAsGitDoes(t *testing.T) {
	for i, v := range versions {
		if got := strings.TrimSpace(run(t, "../../../packaging/version.sh", v.described, v.count)); got != v.version {
			t.Errorf("%s is %s, want %s", v.described, got, v.version)
		}
		if i == 0 {
			continue
		}
		before := versions[i-1].version
		if err := exec.Command("dpkg", "--compare-versions", before+"-1", "lt", v.version+"-1").Run(); err != nil {
			t.Errorf("dpkg: %s is not before %s: %v", before, v.version, err)
		}
		if got := run(t, "rpm", "--eval", `%{lua:print(rpm.vercmp("`+before+`", "`+v.version+`"))}`); strings.TrimSpace(got) != "-1" {
			t.Errorf("rpm: %s is not before %s: %s", before, v.version, got)
		}
	}
}
