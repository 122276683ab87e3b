//go:build package

package packages

import (
	"os"
	"strings"
	"time"
)

// The program that hangs is a build of its own; the unit is the packaged one, with less patience.
const impatient = `[Service]
ExecStart=
ExecStart=/usr/local/bin/perch-that-hangs run
Environment=PERCH_TEST_HANG=/run/hang
WatchdogSec=5s
`

// hung: the agent's loop hangs in the middle of a change.
func hung(r *rig) {
	const dropIn, hangs = "/etc/systemd/system/perch.service.d/hang.conf", "/usr/local/bin/perch-that-hangs"
	if err := copyFile(r.built.hanging, r.g.At(hangs)); err != nil {
		r.Fatal(err)
	}
	if err := os.Chmod(r.g.At(hangs), 0o755); err != nil {
		r.Fatal(err)
	}
	r.write(dropIn, impatient, 0o644)
	r.write("/run/hang", "", 0o644)
	r.do("systemctl", "daemon-reload")
	r.do("systemctl", "restart", "perch")
	pid, mark := r.property("perch", "MainPID"), r.mark()

	r.git.Edit("node/web.yaml", "--note=4", "--note=5")
	r.commit = r.git.CommitAll("web: a note, in the middle of which the agent hangs")
	r.until(time.Minute, "the change is under way", func() bool {
		s := r.status()
		return s.InFlight != nil && s.InFlight.To.Commit == r.commit && s.Progress != nil
	})
	time.Sleep(time.Second) // the loop is in the trap by then
	if err := os.Remove(r.g.At("/run/hang")); err != nil {
		r.Fatal(err)
	}
	r.until(time.Minute, "systemd has killed the agent, whose loop was silent", func() bool {
		return strings.Contains(r.journal(mark), "Watchdog timeout")
	})
	r.until(time.Minute, "the next start has ended the change", func() bool { return r.confirmed(r.commit) })
	r.wantProperties("perch", map[string]string{"ActiveState": "active", "NRestarts": "1"})
	said := r.journal(mark)
	if r.property("perch", "MainPID") == pid || !strings.Contains(said, "goroutine ") {
		r.Errorf("want another process, and the stacks of the one that hung in the journal:\n%s", said)
	}

	for _, path := range []string{dropIn, hangs} {
		if err := os.Remove(r.g.At(path)); err != nil {
			r.Fatal(err)
		}
	}
	r.do("systemctl", "daemon-reload")
	r.do("systemctl", "restart", "perch")
	r.wantProperties("perch", map[string]string{"ActiveState": "active", "WatchdogUSec": "1min"})
}
