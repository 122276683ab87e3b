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
is-active) exit "${ACTIVE_CODE:-${UNIT_CODE:-0}}" ;;
*) exit "${UNIT_CODE:-0}" ;;
esac
`

func TestKuredExample_RebootsOnlyInAMaintenance(t *testing.T) {
	bin := buildPerch(t)
	example := filepath.Join(testutil.FindRoot(), "examples/kured")
	// boot runs the unit's command with the unit's PATH, in which the stubs stand for the given directory and all others are empty.
	boot := func(dir string) string {
		return `env PATH="$(sed -n 's|^Environment=PATH=||p' stubs/*.service | tr : '\n' | sed -n "s|^` + dir + `\$|$PWD/stubs|p")" ` +
			`$(sed -n 's|^ExecStart=-||p' stubs/*.service) || true`
	}
	const notSetUp = "perch config defaults > other.yaml; export CONFIG=other.yaml; "
	for name, c := range map[string]struct {
		commands, wantReboots string
		wantHeld              bool
	}{
		"a reboot holds":               {"perch-reboot.sh", "1\n", true},
		"the boot releases":            {"perch-reboot.sh; " + boot("/usr/bin"), "1\n", false},
		"perch in /usr/local/bin":      {"perch-reboot.sh; " + boot("/usr/local/bin"), "1\n", false},
		"perch in /opt/bin":            {"perch-reboot.sh; " + boot("/opt/bin"), "1\n", false},
		"a failed reboot releases":     {"! REBOOT_CODE=1 perch-reboot.sh", "1\n", false},
		"the shutdown ends systemctl":  {"REBOOT_CODE=143 SYSTEM=stopping perch-reboot.sh", "1\n", true},
		"another hold stays":           {"perch hold --reason repair; perch-reboot.sh && exit 1; " + boot("/usr/bin"), "", true},
		"a node without perch":         {"UNIT_CODE=1 perch-reboot.sh", "0\n", false},
		"perch is only installed":      {notSetUp + "ACTIVE_CODE=3 perch-reboot.sh", "0\n", false},
		"an agent outlives its source": {notSetUp + "! perch-reboot.sh", "", false},
		"a broken configuration":       {"echo 'source: [' > other.yaml; ! CONFIG=other.yaml ACTIVE_CODE=3 perch-reboot.sh", "", false},
		"a broken perch":               {"mkdir broken; echo 'exit 126' > broken/perch; chmod +x broken/perch; ! PATH=$PWD/broken:$PATH ACTIVE_CODE=3 perch-reboot.sh", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, bin)
			s.configure("perch.yaml", "main", "state", "")
			s.run("perch.yaml")
			s.runs("1")
			s.sh("cp -r '" + example + "' stubs")
			s.write("stubs/systemctl", kuredSystemctl)
			s.write("stubs/perch", "#!/bin/sh\nexec '"+bin+"/perch' --config ${CONFIG:-perch.yaml} \"$@\"\n")
			s.sh(`chmod +x stubs/*; PATH=$PWD/stubs:$PATH; test "$(command -v systemctl)" = "$PWD/stubs/systemctl"; ` + c.commands)
			status := s.sh("stubs/perch status || true")
			if reboots := s.read("reboots"); reboots != c.wantReboots || strings.Contains(status, "\nHeld:") != c.wantHeld {
				t.Errorf("got the reboots %q, want %q; want held %t:\n%s", reboots, c.wantReboots, c.wantHeld, status)
			}
		})
	}
}
