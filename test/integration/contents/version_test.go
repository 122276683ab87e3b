//go:build packages

package contents

import (
	"os/exec"
	"strings"
	"testing"
)

// versions lists the output of describe.sh and the version of the packages, oldest first. Releases 0.1.0 to 0.4.0 were
// built without tags by an earlier script, and are listed with the versions that their packages have.
var versions = []struct{ described, version string }{
	{"", "0.0.0~dev.512.g477bb699"},
	{"", "0.0.0~dev.1399.g27969978"},
	{"", "0.0.0~dev.1734.gb14ae7b1"},
	{"", "0.0.0~dev.1781.gdc98d2ca"},
	{"v0.4.0", "0.4.0"},
	{"v0.5.0-dev.0", "0.5.0~dev.0"},
	{"v0.5.0-dev.9.g1234567", "0.5.0~dev.9.g1234567"},
	{"v0.5.0-dev.10.gabcdef1", "0.5.0~dev.10.gabcdef1"},
	{"v0.5.0-dev.10.gabcdef1-dirty", "0.5.0~dev.10.gabcdef1+0.dirty"},
	{"v0.5.0-dev.230.g0123456", "0.5.0~dev.230.g0123456"},
	{"v0.5.0-dev.1906.geb4a26a3", "0.5.0~dev.1906.geb4a26a3"},
	{"v0.5.0-rc.1", "0.5.0~rc.1"},
	{"v0.5.0-rc.1-9-gabcdef1", "0.5.0~rc.1+9.gabcdef1"},
	{"v0.5.0-rc.2", "0.5.0~rc.2"},
	{"v0.5.0", "0.5.0"},
	{"v0.5.0-dirty", "0.5.0+0.dirty"},
	{"v0.5.0-9-gabcdef1", "0.5.0+9.gabcdef1"},
	{"v0.5.0-9-gabcdef1-dirty", "0.5.0+9.gabcdef1.dirty"},
	{"v0.5.0-10-g1234567", "0.5.0+10.g1234567"},
	{"v0.5.1-dev.253.g1234567", "0.5.1~dev.253.g1234567"},
	{"v0.5.1", "0.5.1"},
	{"v0.6.0-dev.1989.g3fa302b7", "0.6.0~dev.1989.g3fa302b7"},
	{"v0.7.0-dev.2059.gbc21bfa1", "0.7.0~dev.2059.gbc21bfa1"},
	{"v0.8.0-dev.2168.g80940664", "0.8.0~dev.2168.g80940664"},
	{"v0.9.0-dev.2283.g6225578a", "0.9.0~dev.2283.g6225578a"},
	{"v0.9.0", "0.9.0"},
	{"v0.10.0-dev.0", "0.10.0~dev.0"},
	{"v0.10.0-dev.2284.g1234567", "0.10.0~dev.2284.g1234567"},
	{"v0.10.0-dev.2468.g5a0ddb4b", "0.10.0~dev.2468.g5a0ddb4b"},
	{"v0.10.0-rc.1", "0.10.0~rc.1"},
	{"v0.10.0", "0.10.0"},
	{"v0.11.0-dev.2589.g257af064", "0.11.0~dev.2589.g257af064"},
	{"v1.0.0-alpha", "1.0.0~alpha"},
	{"v1.0.0", "1.0.0"},
}

func TestVersionsSortAsGitDoes(t *testing.T) {
	for i, v := range versions {
		if v.described != "" {
			if got := strings.TrimSpace(run(t, "../../../packaging/version.sh", v.described)); got != v.version {
				t.Errorf("%s is %s, want %s", v.described, got, v.version)
			}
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
