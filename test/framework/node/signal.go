package node

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/perch-gitops/perch/test/framework/node/internal/trace"
)

// SignalProgram sends a signal to the node's processes that run the named program. It fails if there are none.
func (n *Node) SignalProgram(name string, signal syscall.Signal) error {
	pids, err := trace.Processes(n.Dir)
	if err != nil {
		return err
	}
	const maxCommBytes = 15 // See proc_pid_comm(5).
	comm := name[:min(len(name), maxCommBytes)]
	found := false
	for _, pid := range pids {
		command, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "comm"))
		if err != nil || strings.TrimSpace(string(command)) != comm { // The process may have exited.
			continue
		}
		found = true
		if err := syscall.Kill(pid, signal); err != nil {
			return fmt.Errorf("signal %s on %s: %w", name, n.Name, err)
		}
	}
	if !found {
		return fmt.Errorf("signal %s on %s: no such process", name, n.Name)
	}
	return nil
}
