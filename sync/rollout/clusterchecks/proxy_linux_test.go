package clusterchecks

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
)

func TestMayMountNamePort_GivesUpOnAFileThatHangs(t *testing.T) {
	t.Parallel()
	file, err := os.Create(filepath.Join(t.TempDir(), "nginx.conf"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	// While this lease lasts, any other open of the file blocks (fcntl(2), "Leases").
	if _, err := unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		t.Fatal(err)
	}
	if !mayMountNamePort(corev1.HostPathVolumeSource{Path: file.Name()}, "", "6443") {
		t.Error("the search has waited for the file")
	}
}
