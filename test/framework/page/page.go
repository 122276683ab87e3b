// Package page serves the fleet's web page for tests that open it in a browser.
package page

import (
	"os/exec"
	"regexp"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
)

// Serve runs `perch fleet serve` until the test ends, and returns its URL. The test fails unless the process exits cleanly.
func Serve(t *testing.T, perch, kubeconfig string) string {
	t.Helper()
	command := exec.Command(perch, "fleet", "serve", "--listen", "127.0.0.1:0", "--kubeconfig", kubeconfig) //nolint:gosec,noctx // The test names the program, and the cleanup stops it.
	server := agenttest.Start(t, command)
	t.Cleanup(func() {
		if code := server.Stop(syscall.SIGTERM); code != 0 {
			t.Errorf("perch fleet serve has exited with %d", code)
		}
	})
	address := regexp.MustCompile(`^.*?(http://.*)\n`)
	server.Await("the first line has the address", func() bool { return address.MatchString(server.Output()) })
	return address.FindStringSubmatch(server.Output())[1]
}
