package render

import (
	"os/exec"
	"runtime/debug"
	"syscall"
)

// killWithParent makes the kernel kill the child when this process exits.
func killWithParent(c *exec.Cmd) { c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }

// limitMemory limits the memory of this process. It limits only writable memory, because the Go runtime reserves far
// more address space than it uses.
func limitMemory() error {
	debug.SetMemoryLimit(maxChildMemoryBytes / 2)
	return syscall.Setrlimit(syscall.RLIMIT_DATA, &syscall.Rlimit{Cur: maxChildMemoryBytes, Max: maxChildMemoryBytes})
}
