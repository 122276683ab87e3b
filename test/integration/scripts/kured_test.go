package scripts

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// kuredSystemctl records whether the node is held when it is asked to reboot. Variables set its answers.
const kuredSystemctl = `#!/bin/sh
case $1 in
reboot) perch status | grep -c '^Held:.*kured' >> reboots; exit "${REBOOT_CODE:-0}" ;;
is-system-running) echo "${SYSTEM:-running}" ;;
*) exit "${UNIT_CODE:-0}" ;;
esac
`

func TestKuredExample_RebootsOnlyInAMaintenance(t *testing.T) {
	bin := buildPerch(t)
	example := filepath.Join(testutil.FindRoot(), "examples/kured")
	const boot = `$(sed -n 's|^ExecStart=-/usr/bin/||p' stubs/*.service) || true`
	for name, c := range map[string]struct {
		commands, wantReboots string
		wantHeld              bool
	}{
		"a reboot holds":              {"perch-reboot.sh", "1\n", true},
		"the boot releases":           {"perch-reboot.sh; " + boot, "1\n", false},
		"a failed reboot releases":    {"! REBOOT_CODE=1 perch-reboot.sh", "1\n", false},
		"the shutdown ends systemctl": {"REBOOT_CODE=143 SYSTEM=stopping perch-reboot.sh", "1\n", true},
		"another hold stays":          {"perch hold --reason repair; perch-reboot.sh && exit 1; " + boot, "", true},
		"a node without perch":        {"UNIT_CODE=1 perch-reboot.sh", "0\n", false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, bin)
			s.configure("perch.yaml", "main", "state", "")
			s.run("perch.yaml")
			s.runs("1")
			s.sh("cp -r '" + example + "' stubs")
			s.write("stubs/systemctl", kuredSystemctl)
			s.write("stubs/perch", "#!/bin/sh\nexec '"+bin+"/perch' --config perch.yaml \"$@\"\n")
			s.sh(`chmod +x stubs/*; PATH=$PWD/stubs:$PATH; test "$(command -v systemctl)" = "$PWD/stubs/systemctl"; ` + c.commands)
			status := s.sh("stubs/perch status || true")
			if reboots := s.read("reboots"); reboots != c.wantReboots || strings.Contains(status, "\nHeld:") != c.wantHeld {
				t.Errorf("got the reboots %q, want %q; want held %t:\n%s", reboots, c.wantReboots, c.wantHeld, status)
			}
		})
	}
}
