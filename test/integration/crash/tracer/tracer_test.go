//go:build linux && amd64

package tracer

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// shell traces a shell script in a folder of its own and returns what is in the folder afterwards.
func shell(t *testing.T, script string, observer Observer) (unix.WaitStatus, string) {
	t.Helper()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	status, err := Run(Program{
		Args:   []string{"/bin/sh", "-c", "cd " + dir + " && " + script},
		Env:    os.Environ(),
		Output: os.Stderr,
		Roots:  []string{dir},
	}, observer)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		data, _ := os.ReadFile(filepath.Join(dir, entry.Name()))
		names = append(names, entry.Name()+"="+strings.TrimSpace(string(data)))
	}
	return status, strings.Join(names, " ")
}

func TestCallsBelowTheRootsAreSeenInTheirOrder(t *testing.T) {
	var seen []string
	observer := Observer{
		Enter: func(call Call) Action { seen = append(seen, call.Name+" "+filepath.Base(call.Path)); return Action{} },
		Done: func(call Call, errno unix.Errno) {
			if errno != 0 {
				t.Errorf("%s: %v", call, errno)
			}
		},
	}
	if status, files := shell(t, "echo one > a; echo elsewhere > /dev/null; echo two > b", observer); status.ExitStatus() != 0 || files != "a=one b=two" {
		t.Fatal(status, files)
	}
	if got := strings.Join(seen, ", "); got != "openat a, write a, openat b, write b" {
		t.Error(got)
	}
}

func TestAKilledCallTakesNoEffect(t *testing.T) {
	status, files := shell(t, "echo one > a; echo two > b", Observer{Enter: func(call Call) Action { return Action{Kill: call.Number == 4} }})
	if !status.Signaled() || status.Signal() != unix.SIGKILL || files != "a=one b=" {
		t.Errorf("status %#x, %s", status, files)
	}
}

func TestAFailedCallTakesNoEffectAndTheProgramGoesOn(t *testing.T) {
	fail := func(call Call) Action {
		if call.Number == 2 {
			return Action{Fail: unix.ENOSPC}
		}
		return Action{}
	}
	if status, files := shell(t, "echo one > a; echo two > b", Observer{Enter: fail}); status.ExitStatus() != 0 || files != "a= b=two" {
		t.Errorf("status %#x, %s", status, files)
	}
}
