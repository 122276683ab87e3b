//go:build e2e

package scripts

import (
	"fmt"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func TestSetup_FailsIfTheServiceLacksTheShellsAccess(t *testing.T) {
	n := newSetupNode(t, buildSetupTools(t))
	server := gittest.StartSSHD(n.t, 2)
	keys := server.WriteClientFiles(n.t)
	n.installPod()
	// Only this shell has the SSH agent.
	says(n.t, n.sh(fmt.Sprintf(`ssh-agent bash -c 'ssh-add -q %[1]s/key; perch setup --config $PWD/perch.yaml --url %[2]s --known-hosts-file %[1]s/known_hosts || echo "exit code $?"'`,
		keys, server.URL(n.url))), "PASS  git", "does not inherit this shell's environment", "exit code 1")
	n.perch("setup --ssh-key-file "+keys+"/key", 0, "No Pod was restarted.")
}
