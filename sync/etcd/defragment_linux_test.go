package etcd

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

func TestData_ChecksTheRoomOfADirectoryThatItCannotEnter(t *testing.T) {
	dataDir := filepath.Join(t.TempDir(), "etcd")
	var data Data
	data.DatabaseDir = filepath.Join(dataDir, "member", "snap")
	if err := errors.Join(os.MkdirAll(data.DatabaseDir, 0o700), os.Chmod(dataDir, 0)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Chmod(dataDir, 0o700) }) // The removal of the directory reports a failure.
	done := make(chan struct{})
	go func() {
		defer close(done)
		// The agent is root without capabilities. They belong to a thread, which ends with this goroutine.
		runtime.LockOSThread()
		var none [2]unix.CapUserData
		if err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]); err != nil {
			t.Error(err)
		}
		if _, err := os.Stat(data.DatabaseDir); !errors.Is(err, os.ErrPermission) {
			t.Errorf("stat the database's directory: %v, want a denial", err)
		}
		if err := data.CheckRoomToDefragment(1); err != nil {
			t.Errorf("a small database: %v", err)
		}
		if err := data.CheckRoomToDefragment(1 << 60); err == nil {
			t.Error("a huge database has room")
		}
	}()
	<-done
}
