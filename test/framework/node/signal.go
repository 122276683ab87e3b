package node

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/perch-gitops/perch/test/framework/node/internal/trace"
)

// SignalProgram sends a signal to the node's processes that run the named program. It fails if there are none.
func (n *Node) SignalProgram(name string, signal syscall.Signal) error {
	pids, err := n.findProcesses(name)
	if err != nil {
		return err
	}
	for _, pid := range pids {
		if err := syscall.Kill(pid, signal); err != nil {
			return fmt.Errorf("signal %s on %s: %w", name, n.Name, err)
		}
	}
	if len(pids) == 0 {
		return fmt.Errorf("signal %s on %s: no such process", name, n.Name)
	}
	return nil
}

// findProcesses returns the IDs of the node's processes that run the named program, also in containers.
func (n *Node) findProcesses(name string) ([]int, error) {
	pids, err := trace.Processes(n.Dir)
	const maxCommBytes = 15 // See proc_pid_comm(5).
	comm := name[:min(len(name), maxCommBytes)]
	return slices.DeleteFunc(pids, func(pid int) bool {
		command, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "comm"))
		return err != nil || strings.TrimSpace(string(command)) != comm // The process may have exited.
	}), err
}
