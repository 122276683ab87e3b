//go:build linux

package tracer

import "golang.org/x/sys/unix"

// Supported reports whether calls can be killed and failed on this machine.
const Supported = true

// refuse makes the kernel carry out no call, and return an error in its place, at a stop before the call (seccomp(2),
// SECCOMP_RET_TRACE: a number of -1 skips it, and the register of the result stays).
func refuse(tid int, errno unix.Errno) error {
	var registers unix.PtraceRegs
	if err := unix.PtraceGetRegs(tid, &registers); err != nil {
		return err
	}
	registers.Orig_rax, registers.Rax = ^uint64(0), -uint64(errno)
	return unix.PtraceSetRegs(tid, &registers)
}

// older are the calls that newer machines do not have.
var older = map[int]decoder{
	unix.SYS_OPEN:    {"open", func(a args) Call { return Call{Path: a.path(0), Flags: a.int(1)} }},
	unix.SYS_CREAT:   {"creat", func(a args) Call { return Call{Path: a.path(0), Flags: unix.O_CREAT | unix.O_TRUNC} }},
	unix.SYS_RENAME:  {"rename", func(a args) Call { return Call{Path: a.path(0), To: a.path(1)} }},
	unix.SYS_UNLINK:  {"unlink", func(a args) Call { return Call{Path: a.path(0)} }},
	unix.SYS_RMDIR:   {"rmdir", func(a args) Call { return Call{Path: a.path(0), Flags: unix.AT_REMOVEDIR} }},
	unix.SYS_MKDIR:   {"mkdir", func(a args) Call { return Call{Path: a.path(0)} }},
	unix.SYS_LINK:    {"link", func(a args) Call { return Call{Path: a.path(0), To: a.path(1)} }},
	unix.SYS_SYMLINK: {"symlink", func(a args) Call { return Call{Path: a.path(1)} }},
	unix.SYS_CHMOD:   {"chmod", func(a args) Call { return Call{Path: a.path(0)} }},
}
