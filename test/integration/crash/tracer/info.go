//go:build linux

package tracer

import (
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

// info is struct ptrace_syscall_info (ptrace(2), PTRACE_GET_SYSCALL_INFO, Linux 5.3): the same on every machine.
type info struct {
	op   uint8
	_    [3]uint8
	arch uint32
	_    [2]uint64 // instruction and stack pointer
	data [8]uint64 // before a call its number and six arguments; at its end the result
}

const (
	getSyscallInfo = 0x420e // PTRACE_GET_SYSCALL_INFO
	exit           = 2      // PTRACE_SYSCALL_INFO_EXIT
)

func syscallInfo(tid int) (info, error) {
	var i info
	_, _, errno := unix.Syscall6(unix.SYS_PTRACE, getSyscallInfo, uintptr(tid), unsafe.Sizeof(i), uintptr(unsafe.Pointer(&i)), 0, 0)
	if errno != 0 {
		return i, fmt.Errorf("read system call of thread %d: %w", tid, errno)
	}
	return i, nil
}

func (i info) number() int      { return int(i.data[0]) }
func (i info) arg(n int) uint64 { return i.data[1+n] }
func (i info) result() int64    { return int64(i.data[0]) }
func (i info) errno() unix.Errno {
	if r := i.result(); r < 0 {
		return unix.Errno(-r)
	}
	return 0
}
