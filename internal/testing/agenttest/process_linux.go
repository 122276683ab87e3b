package agenttest

import "syscall"

// endWithParent also covers a test that its timeout ends, which runs no cleanup.
func endWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
