package scripts

import (
	"strings"
	"syscall"
	"testing"
)

func TestReload_AppliesChangedVariablesToTheSameCommit(t *testing.T) {
	s := newSite(t, buildPerch(t))
	s.write("fleet/perch.yaml", s.read("fleet/perch.yaml")+"nodes:\n")
	s.push("main", "${node.tag}")
	setTag := func(tag string) {
		s.configure("perch.yaml", "main", "state", "")
		s.write("perch.yaml", strings.Replace(s.read("perch.yaml"), "{name: cp-1}", "{name: cp-1, vars: {tag: "+tag+"}}", 1))
	}
	setTag("1.10")
	agent := s.run("perch.yaml")
	s.runs("1.10")
	setTag("1.20")
	agent.signal(syscall.SIGHUP)
	agent.says("agent started", 2)
	agent.signal(syscall.SIGUSR1)
	s.runs("1.20")
}
