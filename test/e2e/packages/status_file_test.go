//go:build package

package packages

import (
	"strings"
	"time"
)

// checkStatusFile restarts the service with each thing that a Pod may have put in place of its directory in /var/log.
func checkStatusFile(r *rig) {
	awaitFile := func() {
		r.until(time.Minute, "the status file is written", func() bool { return r.exists("/var/log/perch/status") })
		if modes := r.do("stat", "--printf", "%U:%a ", "/var/log/perch", "/var/log/perch/status"); strings.TrimSpace(modes) != "root:700 root:600" {
			r.Errorf("the directory and the file have %q", modes)
		}
	}
	awaitFile()
	for _, plant := range []string{"mkfifo perch", "ln -s perch perch"} {
		r.do("sh", "-ec", "systemctl stop perch; cd /var/log; rm -d perch; "+plant+"; systemctl start perch")
		r.wantProperties("perch", map[string]string{"ActiveState": "active"})
	}
	r.do("rm", "/var/log/perch")
	awaitFile()
}
