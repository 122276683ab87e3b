//go:build package

package packages

import "time"

const restartDropIn = "/etc/systemd/system/perch.service.d/restart-test.conf"

// unhandledSignals replaces the agent, which handles these signals once it has started, with a program that they kill.
const unhandledSignals = `Type=exec
ExecStart=
ExecStart=/bin/sleep infinity
IgnoreSIGPIPE=no
`

// checkRestarts covers a failure, and each end that systemd counts as clean (Restart= in systemd.service(5)).
func checkRestarts(r *rig) {
	const quickRestart = "RestartSec=100ms\n"
	before := r.lives()
	r.overrideService(quickRestart + unhandledSignals)
	r.do("systemctl", "restart", "perch")
	for _, signal := range []string{"SIGHUP", "SIGINT", "SIGTERM", "SIGPIPE"} {
		r.wantRestartAfter(signal)
	}

	r.overrideService(quickRestart)
	r.do("systemctl", "restart", "perch")
	r.wantRestartAfter("SIGKILL")
	r.wantRestartAfter("SIGTERM") // The agent exits with 0.

	// The exit code 0 of the last agent must not also force a retry of the start that is skipped after it.
	configured := r.read("/etc/perch/perch.yaml")
	r.write("/etc/perch/perch.yaml", r.read("/usr/share/perch/perch.yaml"), 0o644)
	r.do("systemctl", "kill", "--signal=SIGTERM", "perch")
	r.until(time.Minute, "the start is skipped, and not retried", func() bool {
		return r.property("perch", "Result") == "exec-condition" && r.property("perch", "ActiveState") == "inactive"
	})

	r.write("/etc/perch/perch.yaml", configured, 0o644)
	r.do("rm", restartDropIn)
	r.do("systemctl", "daemon-reload")
	r.do("systemctl", "start", "perch")
	r.undisturbed(before)
}

func (r *rig) overrideService(settings string) {
	r.Helper()
	r.write(restartDropIn, "[Service]\n"+settings, 0o644)
	r.do("systemctl", "daemon-reload")
}

func (r *rig) wantRestartAfter(signal string) {
	r.Helper()
	oldPID := r.property("perch", "MainPID")
	r.do("systemctl", "kill", "--signal="+signal, "perch")
	r.until(time.Minute, "the service has returned after "+signal, func() bool {
		pid := r.property("perch", "MainPID")
		return pid != oldPID && pid != "0" && r.property("perch", "ActiveState") == "active"
	})
}
