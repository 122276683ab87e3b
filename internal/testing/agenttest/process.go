package agenttest

import (
	"cmp"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// Perch returns the absolute path of the program under test. Unless PERCH names it, it is brought up to date first.
var Perch = sync.OnceValue(func() string {
	if path, err := filepath.Abs(os.Getenv("PERCH")); err == nil && os.Getenv("PERCH") != "" {
		return path
	}
	build := exec.Command("flock", "Makefile", "make", "build") //nolint:noctx // The result outlives the test that asks first.
	build.Dir = testutil.FindRoot()
	if output, err := build.CombinedOutput(); err != nil {
		panic("build perch: " + err.Error() + "\n" + string(output))
	}
	return filepath.Join(build.Dir, "bin", "perch")
})

// Args returns the command line of an agent, for a node that runs it in namespaces of its own.
func Args(config string) []string { return []string{Perch(), "run", "--config", config} }

// Command returns the command of an agent, for a test that changes it before it calls Start.
func Command(config string) *exec.Cmd { return &exec.Cmd{Path: Perch(), Args: Args(config)} }

// Run starts an agent whose environment has only PATH, HOME and the given variables. It appends its log to config.log.
func Run(t testing.TB, config string, env ...string) *Process {
	return RunProgram(t, Perch(), config, env...)
}

// RunProgram is like Run for another build of perch.
func RunProgram(t testing.TB, program, config string, env ...string) *Process {
	t.Helper()
	command := Command(config)
	command.Path = program
	command.Env = append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + filepath.Dir(config)}, env...)
	return start(t, command, config+".log")
}

// Process is an agent, or another program that runs until the end of a test.
type Process struct {
	*os.Process
	t       testing.TB
	command *exec.Cmd
	log     string
	done    chan struct{}
}

// Start starts a command, and records the output streams that it does not redirect. A failed test logs their end.
func Start(t testing.TB, command *exec.Cmd) *Process {
	return start(t, command, filepath.Join(t.TempDir(), "log"))
}

func start(t testing.TB, command *exec.Cmd, logPath string) *Process {
	t.Helper()
	log, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600) //nolint:gosec // The test names the file.
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close() //nolint:errcheck // The process has its own descriptor.
	p := &Process{t: t, command: command, log: logPath, done: make(chan struct{})}
	command.Stdout = cmp.Or[io.Writer](command.Stdout, log)
	command.Stderr = cmp.Or[io.Writer](command.Stderr, log)
	command.SysProcAttr = endWithParent()
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	p.Process = command.Process
	go func() {
		defer close(p.done)
		_ = command.Wait() // ExitCode reports the result.
	}()
	t.Cleanup(func() {
		const maxLogBytes = 16 << 10
		p.Stop(syscall.SIGKILL)
		if output := p.Output(); t.Failed() && output != "" {
			t.Logf("output of %s:\n%s", command, output[max(0, len(output)-maxLogBytes):])
		}
	})
	return p
}

// Output returns what the process has printed so far.
func (p *Process) Output() string {
	output, _ := os.ReadFile(p.log) // The test may have removed its directory.
	return string(output)
}

// IsRunning reports whether the process has not exited yet.
func (p *Process) IsRunning() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Stop sends a signal, and returns the exit code.
func (p *Process) Stop(signal os.Signal) int {
	_ = p.Signal(signal) // The process may have exited.
	return p.ExitCode()
}

// ExitCode waits for the process. It returns -1 after a fatal signal.
func (p *Process) ExitCode() int {
	p.t.Helper()
	testutil.Await(p.t, 2*time.Minute, p.command.String()+" exits", func() bool { return !p.IsRunning() })
	return p.command.ProcessState.ExitCode()
}

// Await waits for a condition, and fails the test as soon as the process has exited without it.
func (p *Process) Await(what string, isTrue func() bool) {
	p.t.Helper()
	testutil.Await(p.t, 3*time.Minute, what, func() bool {
		wasRunning, result := p.IsRunning(), isTrue()
		if !wasRunning && !result {
			p.t.Fatalf("%s has exited while waiting for: %s", p.command, what)
		}
		return result
	})
}
