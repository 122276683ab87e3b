//go:build e2e

package singlenode

import (
	"flag"
	"os/exec"
	"runtime"
	"slices"
	"syscall"
	"testing"
)

var busyLoops = flag.Int("busy", 4, "the number of busy loops for each core in TestCommits_OnABusyNode")

// TestCommits_OnABusyNode checks that load lets no mistake through, and stops no good change.
func TestCommits_OnABusyNode(t *testing.T) {
	r, b := newCommitBench(t, "busy")
	keepCoresBusy(t)
	stopped := slices.DeleteFunc(slices.Clone(reportedMistakes), func(c benchCommit) bool { return c.want == nodeConfirms })
	checkMistakes(t, b.playMistakes(r, stopped))
	checkGoodCommits(t, b.playGoodCommits(r, deliberateCommits))
}

// keepCoresBusy starts each loop in a session of its own, because a kernel with autogroups shares the CPUs among sessions
// (sched(7), "The autogroup feature").
func keepCoresBusy(t *testing.T) {
	t.Helper()
	for range *busyLoops * runtime.NumCPU() {
		loop := exec.CommandContext(t.Context(), "sh", "-c", "while :; do :; done")
		loop.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
		if err := loop.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = loop.Wait() }) // The end of the test's context has killed it.
	}
}
