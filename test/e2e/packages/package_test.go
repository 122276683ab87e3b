//go:build package

// Package packages proves the deb and the rpm on a Debian with a real systemd and a real kubelet, from their installation to
// their removal, with the agent under exactly the unit that they bring. It prints the timeline.
package packages

import (
	"testing"

	"github.com/perch-gitops/perch/test/framework/node"
)

func TestADebianPackage(t *testing.T) {
	t.Parallel()
	playInstallationToPurge(newRig(t))
}

// Before version 251, systemd treats a start that ExecCondition= has skipped differently.
func TestPackage_WorksOnDebian11(t *testing.T) {
	t.Parallel()
	playInstallationToPurge(newRigWithRelease(t, node.Debian11))
}

// A node's life with the Debian package. Each scene goes on where the one before has ended.
func playInstallationToPurge(r *rig) {
	r.scene("it is installed, and does nothing until there is something to follow", installed)
	r.scene("the unit leaves the agent little", confined)
	r.scene("it follows a repository: a push is applied", followed)
	r.scene("the agent runs in its sandbox", (*rig).reallyConfined)
	r.scene("a change of etcd is applied, and a bad push is rolled back", changed)
	r.scene("it may do under the unit what it has to", capable)
	r.scene("the machine reboots in the middle of a change", rebooted)
	r.scene("it is upgraded, and no Pod restarts", upgraded)
	r.scene("its configuration is read anew, unless it is broken", reloaded)
	r.scene("what its unit keeps from it, it says, and how to change that", advised)
	if r.release != node.Debian11 { // See plainCredential.
		r.scene("its credentials are systemd's, and can be replaced", handedOver)
	}
	r.scene("a loop that hangs is restarted, and ends what it had begun", hung)
	r.scene("it writes its status file, and starts without it", checkStatusFile)
	r.scene("it returns after any exit or signal, unless it has nothing to follow", checkRestarts)
	r.scene("it is removed, and the Pods stay", removed)
	r.scene("it is installed again, and purged", purged)
}
