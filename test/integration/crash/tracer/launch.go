//go:build linux

package tracer

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// launch is the variable of the environment that makes a program which has this package the launcher of another one.
const launch = "TRACER_LAUNCHES"

// init of the launcher becomes the program to trace, after a filter is in place that stops it at the calls that count and
// at no other: a Go program makes thousands.
func init() {
	which := os.Getenv(launch)
	if which == "" {
		return
	}
	runtime.LockOSThread() // the filter is the thread's, and execve(2) keeps it
	env := slices.DeleteFunc(os.Environ(), func(variable string) bool { return strings.HasPrefix(variable, launch+"=") })
	err := install(table(which == "reads"))
	if err == nil {
		err = syscall.Exec(os.Args[1], os.Args[1:], env)
	}
	fmt.Fprintf(os.Stderr, "launch %s: %v\n", os.Args[1], err)
	os.Exit(cannotLaunch)
}

// cannotLaunch is the launcher's exit status, which no program that is traced here has.
const cannotLaunch = 99

// install makes the kernel stop this thread at some system calls (seccomp(2)).
func install(stops map[int]decoder) error {
	const numberAt = 0 // in struct seccomp_data
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: numberAt}}
	for number := range stops {
		filter = append(filter,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: uint32(number), Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_TRACE})
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW})
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("give up new privileges: %w", err)
	}
	if err := unix.Prctl(unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program)), 0, 0); err != nil {
		return fmt.Errorf("install a filter of system calls: %w", err)
	}
	return nil
}
