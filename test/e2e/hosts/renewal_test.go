//go:build e2efleet

package hosts

import (
	"strings"

	"github.com/perch-gitops/perch/test/framework/node"
)

// renewCertificates does what the timers would do. Each program must then pass its rehearsal, and restart.
func (r *rig) renewCertificates(hosts ...*node.Host) {
	before := r.listProcesses(hosts...)
	for _, h := range hosts {
		r.on(h, "perch renew-certificates --force")
	}
	for i, h := range hosts {
		r.awaitOutput(h, "perch history", "renewed certificates")
		if r.listProcesses(h)[0] == before[i] {
			r.t.Errorf("%s still runs the same processes", h.Name)
		}
		r.on(h, "perch status -o json > status.json; ! grep -E 'needsRestart|startFailures' status.json")
		for line := range strings.Lines(r.on(h, "grep 'rehearsed the current Pod' /var/log/perch.log")) {
			if r.Say("%s", line); !strings.Contains(line, "it has started") {
				r.t.Errorf("a Pod on %s has not passed its rehearsal", h.Name)
			}
		}
	}
}
