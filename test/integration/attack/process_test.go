package attack

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
)

// resetPeak makes the kernel forget the most memory that a process has had (proc_pid_clear_refs(5)).
func resetPeak(t testing.TB, pid int) {
	t.Helper()
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0); err != nil {
		t.Fatal(err)
	}
}

// peak is the most memory that a process has had since, in MiB.
func peak(t testing.TB, pid int) int { return statusField(t, pid, "VmHWM") / 1024 }

// worked is the processor time of a process, and of its children that have ended.
func worked(t testing.TB, pid int) time.Duration {
	t.Helper()
	process, err := procfs.NewProc(pid)
	if err != nil {
		t.Fatalf("the agent is gone: %v", err)
	}
	stat, err := process.Stat()
	if err != nil {
		t.Fatal(err)
	}
	const tick = 10 * time.Millisecond // proc_pid_stat(5)
	return time.Duration(int(stat.UTime+stat.STime)+stat.CUTime+stat.CSTime) * tick
}

func statusField(t testing.TB, pid int, name string) int {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatalf("the agent is gone: %v", err)
	}
	for line := range strings.Lines(string(status)) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == name+":" {
			n, err := strconv.Atoi(words[1])
			if err != nil {
				t.Fatal(err)
			}
			return n
		}
	}
	t.Fatalf("there is no %s in the status of process %d", name, pid)
	return 0
}

// openFiles counts a process's file descriptors.
func openFiles(t testing.TB, pid int) int {
	t.Helper()
	files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		t.Fatal(err)
	}
	return len(files)
}
