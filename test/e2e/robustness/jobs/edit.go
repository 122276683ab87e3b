package jobs

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
)

// edit is a change of one static Pod that its running program shows.
type edit struct {
	pod string
	// script is for sed, and files is the shell's list of the files in the clone.
	script, files string
	// text is in procFile, a file in /proc/PID, if the process runs with the edit.
	text, procFile string
}

// newFlagEdit sets a flag of a control-plane component.
func newFlagEdit(pod, flag string) edit {
	name, _, _ := strings.Cut(flag, "=")
	return edit{
		pod:      pod,
		script:   fmt.Sprintf(`/^ *- %s=/d; s|^\( *- \)%s$|&\n\1%s|`, name, pod, flag),
		files:    "base*/" + pod + ".yaml",
		text:     flag + "\x00",
		procFile: "cmdline",
	}
}

// newHAProxyEdit replaces a pattern in the configuration of the load balancer.
func newHAProxyEdit(pattern, text string) edit {
	return edit{
		pod:      testbed.HAProxy,
		script:   "s/" + pattern + "/" + text + "/",
		files:    testbed.LoadBalancerConfig,
		text:     text,
		procFile: "root/usr/local/etc/haproxy/haproxy.cfg",
	}
}

func (e edit) command() string { return fmt.Sprintf("sed -i '%s' %s\n", e.script, e.files) }

// findMachines returns the machines that the edit reaches.
func (e edit) findMachines(env Env) []*testbed.Machine {
	if e.files == testbed.LoadBalancerConfig {
		return env.FindMachines(testbed.Keepalived)
	}
	return env.FindMachines(e.pod)
}

// check returns an error unless the program runs on a machine, and all its processes have the edit, or lack it.
func (e edit) check(m *testbed.Machine, isWanted bool) error {
	contents, err := m.ReadProcesses(e.pod, e.procFile)
	if slices.ContainsFunc(contents, func(content string) bool { return strings.Contains(content, e.text) != isWanted }) {
		return fmt.Errorf("%s on %s runs with %q: got %t, want %t", e.pod, m.Name, e.text, !isWanted, isWanted)
	}
	return err
}

// await waits for the rollout of some commits, after which all machines must run with the edit, or without it.
func (e edit) await(ctx context.Context, env Env, isWanted bool, commits ...string) error {
	if err := env.AwaitRollout(ctx, commits...); err != nil {
		return err
	}
	return awaitAll(ctx, e.findMachines(env), func(m *testbed.Machine) error { return e.check(m, isWanted) })
}
