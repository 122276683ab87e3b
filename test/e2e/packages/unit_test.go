//go:build package

package packages

import (
	"fmt"
	"os"
	"strings"
	"time"
)

// beyond is what the packaged unit does not allow for.
const beyond = `webhook: {listen: "127.0.0.1:443", provider: plain, secretFile: token}
`

const widened = "/etc/systemd/system/perch.service.d/widened.conf"

// advised: settings that the unit makes impossible are named in the journal, with a drop-in that mends them. It is written as it is said.
func advised(r *rig) {
	before := r.lives()
	usual := fmt.Sprintf(configuration, r.git.url, "1s")
	r.write("/etc/perch/perch.yaml", strings.Replace(usual, "/var/lib/prometheus/node-exporter", "/srv/metrics", 1)+beyond, 0o644)
	r.says("systemctl reload perch", "metrics.textfile: /srv/metrics is read-only", "mkdir -p /srv/metrics; ", "ReadWritePaths=/srv/metrics", "CapabilityBoundingSet=CAP_NET_BIND_SERVICE")
	r.do("mkdir", "-p", "/srv/metrics")
	r.write(widened, "[Service]\nReadWritePaths=/srv/metrics\nCapabilityBoundingSet=CAP_NET_BIND_SERVICE\n", 0o644)
	r.do("systemctl", "daemon-reload")
	r.says("systemctl restart perch", `"webhook":"127.0.0.1:443"`)
	r.until(time.Minute, "the metrics are in another folder", func() bool { return r.exists("/srv/metrics/perch.prom") })

	r.do("chown", "nobody", "/srv/metrics") // as node_exporter's folder is on Fedora
	r.says("systemctl restart perch", "/srv/metrics is owned by another user", "CapabilityBoundingSet=CAP_DAC_OVERRIDE")
	r.do("rm", "/srv/metrics/perch.prom")
	r.write(widened, "[Service]\nReadWritePaths=/srv/metrics\nCapabilityBoundingSet=CAP_DAC_OVERRIDE\n", 0o644)
	r.do("systemctl", "daemon-reload")
	r.do("systemctl", "restart", "perch")
	r.until(time.Minute, "the metrics are in a folder of another user", func() bool { return r.exists("/srv/metrics/perch.prom") })

	if err := os.Remove(r.g.At(widened)); err != nil {
		r.Fatal(err)
	}
	r.write("/etc/perch/perch.yaml", usual, 0o644)
	r.do("systemctl", "daemon-reload")
	r.do("systemctl", "restart", "perch")
	r.undisturbed(before)
}

// says runs a command, and waits until the agent's journal says all of these.
func (r *rig) says(command string, texts ...string) {
	r.Helper()
	mark := r.mark()
	r.do(strings.Fields(command)...)
	for _, text := range texts {
		r.until(time.Minute, "after "+command+" the journal says "+text, func() bool { return strings.Contains(r.journal(mark), text) })
	}
}

// handedOver: a shell does not have the service's credentials, and a service has those of its start.
func handedOver(r *rig) {
	before := r.lives()
	const shown = "CREDENTIALS_DIRECTORY=/run/credentials/perch.service"
	if _, err := r.try("perch", "plan"); err == nil || !strings.Contains(err.Error(), shown) {
		r.Errorf("without credentials perch plan says %v", err)
	}
	if said := r.do("env", shown, "perch", "plan"); !strings.Contains(said, "No changes.") {
		r.Errorf("perch plan says %s", said)
	}

	r.git.newToken()
	r.write("/etc/perch/token", *r.git.token.Load()+"\n", 0o600)
	r.until(time.Minute, "the old token is refused, and how to hand over the new one is said", func() bool {
		last := r.status().LastSync
		return last != nil && strings.Contains(last.Error, "401") && strings.Contains(last.Error, "systemctl restart perch")
	})
	r.do("systemctl", "restart", "perch")
	r.until(time.Minute, "the new token counts", func() bool {
		last := r.status().LastSync
		return last != nil && last.Error == "" && last.Commit == r.commit
	})
	r.undisturbed(before)
}
