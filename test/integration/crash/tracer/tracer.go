//go:build linux

// Package tracer runs a program and has a say in every system call by which it changes the disk, or reads it.
//
// The calls of all threads are counted together, in the order in which they are made. At each the tracer may let the program
// go on, kill it before the call takes effect, or make the call fail. It needs ptrace(2) and seccomp(2), and no other program.
package tracer

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// Program is what is run.
type Program struct {
	Args   []string // the first is the path of the executable
	Env    []string
	Output *os.File // standard output and standard error
	Roots  []string // the folders that count: absolute, without symbolic links
	Except []string // folders below them that do not
	Reads  bool     // count the calls that read, and not those that change something
}

// Call is a system call that changes something below the roots, or reads it.
type Call struct {
	Number int    // 1 for the first
	Name   string // as in its manual page
	Path   string // what it is about; the old name where it gives a new one
	To     string // the new name
	Size   int    // of what is read or written, in bytes
	Flags  int    // of openat, unlinkat and renameat2
}

// String is the call as a report shows it.
func (c Call) String() string {
	text := fmt.Sprintf("call %d, %s(%s", c.Number, c.Name, c.Path)
	if c.To != "" {
		text += ", " + c.To
	}
	return text + ")"
}

// Action is what becomes of a call. The zero value lets it through.
type Action struct {
	Kill bool
	Fail unix.Errno
}

// Observer is asked before each call and told of its end. Either may be nil.
type Observer struct {
	Enter func(Call) Action
	Done  func(Call, unix.Errno) // 0 after a success; not called for one that was made to fail
}

// Run runs a program to its end and returns how it ended. An error means that it could not be traced.
func Run(program Program, observer Observer) (unix.WaitStatus, error) {
	runtime.LockOSThread() // ptrace knows threads, not processes
	defer runtime.UnlockOSThread()
	mode := launch + "=changes"
	if program.Reads {
		mode = launch + "=reads"
	}
	pid, err := syscall.ForkExec("/proc/self/exe", append([]string{"launcher"}, program.Args...), &syscall.ProcAttr{
		Env:   append(program.Env, mode),
		Files: []uintptr{0, program.Output.Fd(), program.Output.Fd()},
		Sys:   &syscall.SysProcAttr{Ptrace: true, Setpgid: true},
	})
	if err != nil {
		return 0, fmt.Errorf("start %s under ptrace: %w", program.Args[0], err)
	}
	t := &trace{pid: pid, program: program, table: table(program.Reads), observer: observer, threads: map[int]*Call{}}
	status, err := t.follow()
	if err != nil {
		return status, errors.Join(fmt.Errorf("trace %s: %w", program.Args[0], err), t.end())
	}
	if status.Exited() && status.ExitStatus() == cannotLaunch {
		return status, fmt.Errorf("trace %s: it could not be launched", program.Args[0])
	}
	return status, nil
}

// trace follows one process.
type trace struct {
	pid      int
	program  Program
	table    map[int]decoder
	observer Observer
	threads  map[int]*Call // by thread, the call whose end is awaited
	count    int
}

// options stop the process at what the filter names, tell a system call from a signal, follow new threads, and leave
// nothing behind.
const options = unix.PTRACE_O_TRACESECCOMP | unix.PTRACE_O_TRACESYSGOOD | unix.PTRACE_O_TRACECLONE | unix.PTRACE_O_EXITKILL

func (t *trace) follow() (unix.WaitStatus, error) {
	var status unix.WaitStatus
	if _, err := unix.Wait4(t.pid, &status, unix.WALL, nil); err != nil || !status.Stopped() {
		return status, fmt.Errorf("wait for its start (status %#x): %w", status, err)
	}
	if err := unix.PtraceSetOptions(t.pid, options); err != nil {
		return status, fmt.Errorf("set ptrace options: %w", err)
	}
	next, signal := t.pid, 0
	for {
		if err := t.resume(next, signal); err != nil && !errors.Is(err, unix.ESRCH) { // ESRCH: it was killed meanwhile
			return status, fmt.Errorf("continue: %w", err)
		}
		var err error
		if next, err = t.wait(&status); err != nil {
			return status, err
		}
		if next == t.pid && !status.Stopped() {
			return status, nil
		}
		if signal, err = t.stopped(next, status); err != nil && !errors.Is(err, unix.ESRCH) {
			return status, err
		}
	}
}

// resume lets a thread go on to the next call that counts, or to the end of this one.
func (t *trace) resume(tid, signal int) error {
	if t.threads[tid] != nil {
		return unix.PtraceSyscall(tid, signal)
	}
	return unix.PtraceCont(tid, signal)
}

// wait returns the next thread that stops, or the process when it ends: the kernel reports that last.
func (t *trace) wait(status *unix.WaitStatus) (int, error) {
	for {
		tid, err := unix.Wait4(-t.pid, status, unix.WALL, nil) // its process group: other workers wait for theirs
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return 0, fmt.Errorf("wait: %w", err)
		case tid != t.pid && !status.Stopped():
			delete(t.threads, tid)
		default:
			return tid, nil
		}
	}
}

// stopped handles one stop and returns the signal that the thread is to get.
func (t *trace) stopped(tid int, status unix.WaitStatus) (int, error) {
	signal := status.StopSignal()
	switch event := int(status) >> 16; {
	case event == unix.PTRACE_EVENT_SECCOMP:
		return 0, t.enter(tid)
	case event != 0, signal == unix.SIGSTOP, signal == unix.SIGTRAP: // a new thread, and how it begins; an execve
		return 0, nil
	case signal == unix.SIGTRAP|0x80:
		return 0, t.leave(tid)
	default:
		return int(signal), nil
	}
}

func (t *trace) enter(tid int) error {
	info, err := syscallInfo(tid)
	if err != nil {
		return err
	}
	call := t.decode(tid, info)
	if call == nil {
		return nil
	}
	t.count++
	call.Number = t.count
	var action Action
	if t.observer.Enter != nil {
		action = t.observer.Enter(*call)
	}
	switch {
	case action.Kill:
		return errors.Join(refuse(tid, unix.EINTR), unix.Kill(t.pid, unix.SIGKILL))
	case action.Fail != 0:
		return refuse(tid, action.Fail)
	case t.observer.Done != nil:
		t.threads[tid] = call
	}
	return nil
}

func (t *trace) leave(tid int) error {
	call := t.threads[tid]
	if call == nil {
		return nil
	}
	info, err := syscallInfo(tid)
	if err != nil || info.op != exit {
		return err
	}
	delete(t.threads, tid)
	t.observer.Done(*call, info.errno())
	return nil
}

// end kills what could not be followed.
func (t *trace) end() error {
	if err := unix.Kill(t.pid, unix.SIGKILL); err != nil {
		return err
	}
	for {
		var status unix.WaitStatus
		tid, err := unix.Wait4(-t.pid, &status, unix.WALL, nil)
		if err != nil && !errors.Is(err, unix.EINTR) || tid == t.pid && !status.Stopped() {
			return nil
		}
	}
}
