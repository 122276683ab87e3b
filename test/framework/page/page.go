// Package page serves the fleet's web page for tests that open it in a browser.
package page

import (
	"bufio"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// Serve runs `perch fleet serve` until the test ends, and returns its URL. The test fails unless the process exits cleanly.
func Serve(t *testing.T, perch, kubeconfig string) string {
	t.Helper()
	command := exec.Command(perch, "fleet", "serve", "--listen", "127.0.0.1:0", "--kubeconfig", kubeconfig) //nolint:gosec,noctx // The test names the program, and the cleanup stops it.
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	stderr, err := command.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = command.Process.Signal(syscall.SIGTERM) // Wait reports a process that has already exited.
		if err := command.Wait(); err != nil {
			t.Errorf("perch fleet serve: %v", err)
		}
	})
	line, err := bufio.NewReader(stderr).ReadString('\n')
	start := strings.Index(line, "http://")
	if err != nil || start < 0 {
		t.Fatalf("perch fleet serve printed %q: %v", line, err)
	}
	return strings.TrimSpace(line[start:])
}
