package scripts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// screen is a terminal, and what was written to it.
type screen struct {
	terminal *os.File
	commands []*exec.Cmd
	mutex    sync.Mutex
	text     strings.Builder
}

func newScreen(t *testing.T, columns uint16) *screen {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	s := &screen{}
	if s.terminal, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		t.Fatal(err)
	}
	if err := unix.IoctlSetWinsize(int(s.terminal.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 40, Col: columns}); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for buffer := make([]byte, 4096); ; {
			n, err := master.Read(buffer)
			if err != nil { // nobody has the terminal open any more
				return
			}
			s.mutex.Lock()
			s.text.Write(buffer[:n])
			s.mutex.Unlock()
		}
	}()
	t.Cleanup(func() {
		for _, command := range s.commands {
			command.Process.Kill() //nolint:errcheck // it has ended, unless the test has failed
		}
		s.terminal.Close() //nolint:errcheck // the test is over
		<-ended
		master.Close() //nolint:errcheck // the test is over
	})
	return s
}

func (s *screen) shows() string {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return strings.ReplaceAll(s.text.String(), "\r\n", "\n")
}

// on starts perch with its output, and what it says, on a terminal.
func (s *site) on(screen *screen, env []string, args ...string) *exec.Cmd {
	s.t.Helper()
	command := exec.Command(filepath.Join(s.bin, "perch"), append(args, "--config", filepath.Join(s.work, "perch.yaml"))...)
	command.Stdout, command.Stderr, command.Env = screen.terminal, screen.terminal, append(append(os.Environ(), "TERM=xterm", "NO_COLOR="), env...)
	if err := command.Start(); err != nil {
		s.t.Fatal(err)
	}
	screen.commands = append(screen.commands, command)
	return command
}

func TestATerminal(t *testing.T) {
	s := newSite(t, buildPerch(t))
	s.configure("perch.yaml", "main", "state", "")
	agent := s.run("perch.yaml")
	agent.says("confirmed: the node runs", 1)
	s.answers("state.sock")
	const green, clear = "\x1b[32m", "\x1b[H\x1b[2J"
	for _, c := range []struct {
		name    string
		env     []string
		colours bool
	}{{"is in colour", nil, true}, {"is not, if NO_COLOR says so", []string{"NO_COLOR=1"}, false}, {"is not, if it is dumb", []string{"TERM=dumb"}, false}} {
		t.Run(c.name, func(t *testing.T) {
			screen := newScreen(t, 100)
			if err := s.on(screen, c.env, "status").Wait(); err != nil {
				t.Fatal(err)
			}
			s.eventually("the status is shown", func() bool { return strings.Contains(screen.shows(), "Last sync:") })
			if text := screen.shows(); strings.Contains(text, green+"Confirmed: the node is up to date") != c.colours || strings.Contains(text, "\x1b") != c.colours {
				t.Errorf("%q", text)
			}
		})
	}
	t.Run("is not what a pipe is", func(t *testing.T) {
		if out := s.sh("perch status --config perch.yaml; perch history --config perch.yaml"); strings.Contains(out, "\x1b") {
			t.Errorf("%q", out)
		}
	})
	t.Run("is drawn anew when something changes, until Ctrl-C", func(t *testing.T) {
		screen := newScreen(t, 60)
		watch := s.on(screen, nil, "status", "--watch")
		s.eventually("the status is shown", func() bool { return strings.Count(screen.shows(), clear) == 1 })
		s.sh("perch hold --reason 'the disk of this node is being replaced by somebody' --config perch.yaml")
		s.eventually("the hold is shown", func() bool { return strings.Contains(screen.shows(), "replaced by") })
		_, last, _ := strings.Cut(screen.shows(), clear+"Node:        cp-1\n") // the first
		for _, line := range strings.Split(last, "\n") {
			if plain := strings.NewReplacer("\x1b[33m", "", "\x1b[32m", "", "\x1b[0m", "", clear, "").Replace(line); len([]rune(plain)) > 60 {
				t.Errorf("a line of %d characters: %q", len(plain), plain)
			}
		}
		watch.Process.Signal(syscall.SIGINT) //nolint:errcheck // it runs
		if err := watch.Wait(); err != nil {
			t.Errorf("Ctrl-C: %v", err)
		}
		s.sh("perch release --config perch.yaml")
	})
}

// Who waits at a terminal sees what is being done; the loop of this agent stays at its step.
func TestATerminalIsToldTheSteps(t *testing.T) {
	bin := buildHanging(t)
	s := newSite(t, bin)
	s.configure("perch.yaml", "main", "state", "")
	agent := s.run("perch.yaml", "PERCH_TEST_HANG="+filepath.Join(s.work, "hang"))
	agent.says("confirmed: the node runs", 1)
	s.answers("state.sock")
	s.push("main", "2")
	s.write("hang", "")
	screen := newScreen(t, 100)
	sync := s.on(screen, nil, "sync", "--wait")
	s.eventually("the step is shown", func() bool {
		return strings.Contains(screen.shows(), "Ctrl-C stops waiting") && strings.Contains(screen.shows(), "waiting until the node is healthy")
	})
	sync.Process.Signal(syscall.SIGINT)                 //nolint:errcheck // it runs
	if sync.Wait(); sync.ProcessState.ExitCode() != 1 { //nolint:errcheck // it fails
		t.Errorf("Ctrl-C: %v", sync.ProcessState)
	}
	s.eventually("it is said what Ctrl-C means", func() bool { return strings.Contains(screen.shows(), "the sync continues") })
}
