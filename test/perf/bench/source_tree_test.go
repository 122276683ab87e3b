//go:build bench

package bench

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// treeMemory is what a command and all that it starts hold at most, in MiB.
type treeMemory struct {
	together float64 // the most that the sum over its processes came to; pages that they share count for each of them
	largest  float64 // the most that any one of them held
}

// lookEvery is how often a command's processes are looked at. What one of them takes and gives back between two looks is
// not in the sum, but it is in the largest.
const lookEvery = 2 * time.Millisecond

// runWatched runs a command that must succeed, and watches the memory of all its processes. Each one's peak is the
// kernel's VmHWM: ru_maxrss would do for git, but what a Go program starts inherits that of the Go program.
func runWatched(b testing.TB, c *exec.Cmd) (m treeMemory) {
	b.Helper()
	var said strings.Builder
	c.Stdout, c.Stderr = &said, &said
	if err := c.Start(); err != nil {
		b.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- c.Wait() }()
	look := time.NewTicker(lookEvery)
	defer look.Stop()
	for {
		m.look(c.Process.Pid)
		select {
		case err := <-ended:
			if err != nil {
				b.Fatalf("%s: %v\n%s", strings.Join(c.Args, " "), err, &said)
			}
			return m
		case <-look.C:
		}
	}
}

func (m *treeMemory) look(root int) {
	sum := 0.0
	for _, pid := range family(root) {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if err != nil {
			continue // it has ended meanwhile
		}
		sum += kibibytes(string(status), "VmRSS:") / 1024
		m.largest = max(m.largest, kibibytes(string(status), "VmHWM:")/1024)
	}
	m.together = max(m.together, sum)
}

// family is a process and all its descendants.
func family(pid int) []int {
	all := []int{pid}
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, list := range lists {
		children, _ := os.ReadFile(list)
		for _, child := range strings.Fields(string(children)) {
			if n, err := strconv.Atoi(child); err == nil {
				all = append(all, family(n)...)
			}
		}
	}
	return all
}

// kibibytes is zero for a process that has ended and not been waited for: it has no memory, and no such line.
func kibibytes(status, name string) float64 {
	_, rest, _ := strings.Cut(status, "\n"+name)
	words := strings.Fields(rest)
	if len(words) == 0 {
		return 0
	}
	n, _ := strconv.ParseFloat(words[0], 64)
	return n
}

// forgetPeak makes a process's VmHWM what it holds now (proc(5), clear_refs).
func forgetPeak(b testing.TB, pid int) {
	b.Helper()
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0); err != nil {
		b.Fatal(err)
	}
}
