package scripts

import (
	"strings"
	"syscall"
	"testing"
)

func TestAReload(t *testing.T) {
	bin := buildPerch(t)
	t.Run("has a changed configuration take effect", func(t *testing.T) {
		s := newSite(t, bin)
		s.push("next", "2")
		s.configure("perch.yaml", "main", "state", "")
		agent := s.run("perch.yaml")
		s.runs("1")
		s.answers("state.sock")
		s.configure("perch.yaml", "next", "state", "")
		agent.signal(syscall.SIGHUP)
		agent.says(`"msg":"reloaded the agent configuration"`, 1)
		agent.says(`"source":"next"`, 1)
		s.answers("state.sock")
		agent.signal(syscall.SIGUSR1)
		s.runs("2")
		agent.signal(syscall.SIGTERM)
		if code := agent.ExitCode(); code != 0 {
			t.Errorf("ended with %d", code)
		}
	})
	t.Run("of a broken configuration keeps the one before, and names file, line and field", func(t *testing.T) {
		s := newSite(t, bin)
		s.configure("perch.yaml", "main", "state", "")
		agent := s.run("perch.yaml")
		s.runs("1")
		s.configure("perch.yaml", "main", "state", "drift: perhaps\n")
		agent.signal(syscall.SIGHUP)
		agent.says("failed to reload the agent configuration; keeping the previous one", 1)
		if log := agent.Output(); !strings.Contains(log, s.work+"/perch.yaml") || !strings.Contains(log, "line 10: drift: ") {
			t.Errorf("the log does not say where the mistake is:\n%s", log)
		}
		s.answers("state.sock")
		s.push("main", "2")
		agent.signal(syscall.SIGUSR1)
		s.runs("2")
		s.configure("perch.yaml", "main", "state", "drift: report\n") // mended
		agent.signal(syscall.SIGHUP)
		agent.says("reloaded the agent configuration", 1)
		s.answers("state.sock")
	})
	t.Run("to a configuration that cannot be run goes back to the one before", func(t *testing.T) {
		s := newSite(t, bin)
		s.configure("other.yaml", "main", "taken", "")
		other := s.run("other.yaml")
		other.says("agent started", 1)
		s.configure("perch.yaml", "main", "state", "")
		agent := s.run("perch.yaml")
		agent.says("agent started", 1)
		s.answers("state.sock")
		s.configure("perch.yaml", "main", "taken", "") // whose lock another agent has
		agent.signal(syscall.SIGHUP)
		agent.says("failed to start with the new agent configuration; keeping the previous one", 1)
		agent.says("agent started", 2)
		s.answers("state.sock")
		s.configure("perch.yaml", "main", "taken", "") // and once more
		agent.signal(syscall.SIGHUP)
		agent.says("failed to start with the new agent configuration; keeping the previous one", 2)
		agent.says("agent started", 3)
		s.answers("state.sock")
		agent.signal(syscall.SIGTERM)
		if code := agent.ExitCode(); code != 0 {
			t.Errorf("ended with %d", code)
		}
	})
}
