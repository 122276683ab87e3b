// Package page serves the fleet's web page for tests that open it in a browser.
package page

import (
	"os/exec"
	"regexp"
	"sync"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
)

// Serve runs `perch fleet serve` until the test ends, and returns its URL. The test fails unless the process exits cleanly.
func Serve(t *testing.T, perch, kubeconfig string) string {
	t.Helper()
	url, _ := ServeUntilStopped(t, perch, kubeconfig)
	return url
}

// ServeUntilStopped is like Serve, and also returns a function that ends the server early.
func ServeUntilStopped(t *testing.T, perch, kubeconfig string) (url string, stop func()) {
	t.Helper()
	return serve(t, newCommand(perch, "--kubeconfig", kubeconfig))
}

// ServeFromEnvironment is like Serve, but sets KUBECONFIG, so that the commands on the page do not repeat the path.
func ServeFromEnvironment(t *testing.T, perch, kubeconfig string) string {
	t.Helper()
	command := newCommand(perch)
	command.Env = append(command.Environ(), "KUBECONFIG="+kubeconfig)
	url, _ := serve(t, command)
	return url
}

func newCommand(perch string, flags ...string) *exec.Cmd {
	args := append([]string{"fleet", "serve", "--listen", "127.0.0.1:0"}, flags...)
	return exec.Command(perch, args...) //nolint:gosec,noctx // The test names the program, and the cleanup stops it.
}

func serve(t *testing.T, command *exec.Cmd) (url string, stop func()) {
	t.Helper()
	server := agenttest.Start(t, command)
	stop = sync.OnceFunc(func() {
		if code := server.Stop(syscall.SIGTERM); code != 0 {
			t.Errorf("perch fleet serve has exited with %d", code)
		}
	})
	t.Cleanup(stop)
	address := regexp.MustCompile(`^.*?(http://.*)\n`)
	server.Await("the first line has the address", func() bool { return address.MatchString(server.Output()) })
	return address.FindStringSubmatch(server.Output())[1], stop
}
