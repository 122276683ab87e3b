//go:build !linux

package agenttest

import "syscall"

func endWithParent() *syscall.SysProcAttr { return nil }
