package rollout_test

import (
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

// dropCapabilities subjects the calling goroutine to file permissions, even as root. Its thread ends with it.
func dropCapabilities(t *testing.T) {
	t.Helper()
	runtime.LockOSThread()
	var none [2]unix.CapUserData
	if err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]); err != nil {
		t.Fatal(err)
	}
}

func TestPreflight_DelaysAnEtcdUpgradeWhoseDataIsUnreadable(t *testing.T) {
	n := newEtcdNode(t)
	n.judge = unhealthyWith("")
	dropCapabilities(t)
	if err := os.Chmod(n.database(), 0); err != nil {
		t.Fatal(err)
	}
	n.mustApply(n.revision("c2", etcd36, "--new", goodProbe), lifecycle.Confirmed)
	upgrade := n.revision("c3", etcd37, "--new", goodProbe)
	n.mustApply(upgrade, lifecycle.Held, "cannot read etcd's data")
	n.IsAlone = alwaysAlone
	n.mustApply(upgrade, lifecycle.Confirmed)
}
